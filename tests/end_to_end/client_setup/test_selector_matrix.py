"""The lines that a mix project commits, with and without a profile, in each way that mix starts.

docs/reference/clients.md lists the situations in which a selector does not apply.
"""

import pytest

from tests.end_to_end.client_setup.used_laptop import (
    HEXPM,
    HUB,
    PERSONAL,
    SAVED,
    STRAY,
    Laptop,
    running_world,
)
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.setup_lab import fetched, replace_in
from tests.support.packages import mix_project, tarball

pytestmark = pytest.mark.subject("setup")

PUBLISH = "mix hex.publish package --organization acme --yes"
MISSING = "config/config.exs lacks the HexHub selector"
DEPS = '{:ex_core, "~> 1.0", organization: "acme"}, {:ex_open, "~> 1.0"}'
EDITOR = """elixir -e 'Mix.start(); Mix.Local.append_archives(); {}
Mix.Project.in_project(:shop, ".", fn _ -> Enum.each(~w(deps.get loadconfig), &Mix.Task.run/1) end)'"""


@pytest.fixture(scope="module", params=hex_clients.VERSIONS)
def world(request, tmp_path_factory):
    with running_world(tmp_path_factory.mktemp("world"), request.param) as world:
        yield world


@pytest.fixture
def bare(world, tmp_path):
    """A teammate's laptop without a profile, and with a hex.pm sign-in that needs a refresh."""
    laptop = Laptop(world, tmp_path).without_stray_variables()
    laptop.expire_sign_in()
    laptop.check_out("shop", DEPS)
    return laptop


@pytest.fixture
def ready(bare):
    bare.copy_profile()
    return bare


def assert_fetches(laptop, script):
    laptop.run(f"rm -rf deps mix.lock\n{script}")
    assert fetched(laptop, "mix") == {"core": HUB, "open": "hex.pm"}
    assert laptop.contacted == {HUB}
    assert not any(each.contains(PERSONAL) for each in laptop.requests)


def assert_stops(laptop, script, message=f"https://{HUB}/setup"):
    output = laptop.try_run(script)
    assert (output.code, laptop.requests) == (1, []), output.text
    assert message in output.text


def test_local_tasks_need_no_profile(bare):
    bare.run('MIX_HOME=~/mix mix local.rebar rebar3 "$MIX_REBAR3" --force')
    bare.run("mix local.hex --if-missing --force && mix format mix.exs && mix help deps")
    assert bare.requests == []


def test_every_other_task_stops_until_the_setup(bare):
    tasks = "deps.get", "compile", "hex.outdated", "hex.user auth", "do help + deps.get"
    for script in (PUBLISH, *(f"mix {task}" for task in tasks)):
        assert_stops(bare, script)
    bare.environment |= STRAY
    assert_stops(bare, "mix hex.docs fetch ex_core 1.0.0 --organization acme")

    assert "This project selects the profile" in bare.set_up()
    assert_fetches(bare, "mix deps.get")


@pytest.mark.parametrize("first", ["", "Hex.start()"])
def test_an_editor_fetch_before_loadconfig_requires_and_uses_the_profile(bare, first):
    assert_stops(bare, EDITOR.format(first))
    bare.set_up()
    replace_in(bare.directory / "mix.exs", "hex: [", "hex: [http_concurrency: 3, ")
    assert_fetches(bare, EDITOR.format(first)[:-1] + "; 3 = Hex.State.fetch!(:http_concurrency)'")


def test_a_dockerfile_without_the_setup_builds_no_release(bare):
    bare.check_out("image", '{:ex_open, "~> 1.0"}')
    assert_stops(bare, "mv config ~; mix deps.get", MISSING)
    assert_stops(bare, "mv ~/config .; MIX_ENV=prod mix release")


@pytest.mark.parametrize("config", [None, "import Config\n"])
def test_a_clone_without_the_selector_stops(ready, config):
    ready.run("rm -r config")
    if config:
        ready.write("shop/config/config.exs", config)
    for script in ("mix deps.get", "mix deps.update --all", PUBLISH, "mix hex.user auth"):
        assert_stops(ready, script, MISSING)
    signing_in = "owner add ex_core bo", "retire ex_core 1.0.0 other", "organization key acme list"
    reading = "docs fetch", "info ex_core", "package fetch ex_core 1.0.0 --organization acme"
    for task in (*signing_in, *reading):
        assert_stops(ready, f"mix hex.{task}", MISSING)
    for script in (EDITOR.format(""), "HUB_PROFILE=off mix do help + deps.get"):
        assert_stops(ready, script, MISSING)
    assert_fetches(ready, f". ~/.hexhub/{HUB}/env.sh; mix deps.get")
    for task in ("outdated", "audit"):  # these need fetched dependencies
        assert_stops(ready, f"mix hex.{task}", MISSING)


def test_a_clone_with_only_the_selector_uses_the_hub(ready):
    ready.check_out(
        "partial", DEPS, "", ready.world.block("mix, Laptop, Select the hub in a project: Select")
    )
    assert_fetches(ready, "mix deps.get")
    ready.try_run(f"{PUBLISH} <<< n")
    assert ready.contacted <= {HUB}


def test_the_setup_and_the_status_name_a_selector_that_git_does_not_track(bare):
    bare.enter("work").run("git init -q && git add .")
    printed = bare.set_up()
    assert "Created config/config.exs.\nUpdated mix.exs.\n" in printed
    command = "git add config/config.exs mix.exs rebar.config rebar.config.script"
    assert printed.split()[-6:] == command.split()
    assert bare.run(f"{SAVED} status").count("Git does not track") == 2
    assert "Git" not in bare.run(f"{command} && {SAVED} status")


def test_a_new_umbrella_child_stops_until_the_setup_and_then_fetches(bare):
    bare.write("all/.keep", "")
    bare.enter("all").run(
        "mix new . --umbrella <<< y; cp ../shop/config/* config; cd apps; mix new shop"
    )
    replace_in(bare.directory / "apps/shop/mix.exs", '# {:dep_from_hexpm, "~> 0.3.0"},', DEPS)
    scripts = ["mix deps.get", "cd apps/shop; mix deps.get"]
    for script in scripts:
        assert_stops(bare, script)
    bare.enter(".").set_up()
    for script in scripts:
        assert_fetches(bare.enter("all"), script)

    bare.set_up()  # adds the child's alias
    assert_fetches(bare, "cd apps/shop; " + EDITOR.format(""))


def test_a_project_opened_by_another_projects_task_uses_the_hub(ready):
    ready.write("outer/mix.exs", mix_project("outer", "1.0.0")["mix.exs"].decode())
    code = 'Mix.ensure_application!(:hex); Mix.Project.in_project(:shop, "../shop", fn _ -> '
    assert_fetches(ready, f"""cd ../outer; mix run -e '{code}Mix.Task.run("deps.get") end)'""")


def test_renovate_needs_only_its_hex_configuration(ready):
    ready.run("mkdir ~/bot; cp ~/.hexhub/*/hex.config ~/bot; rm -r ~/.hexhub")
    assert_fetches(ready, "HEX_HOME=~/bot mix deps.update ex_open ex_core")


def test_dependabot_sends_its_key_only_to_the_hub(world, bare):
    """It copies no config/, and changes only the hexpm repository."""
    bare.check_out("bot", '{:ex_open, "~> 1.0"}')
    values = {
        "url": f"https://{HUB}/repo",
        "public_key": world.hubs[HUB].public_key(),
        "auth_key": world.key(HUB, "repositories"),
    }
    entry = ", ".join(f'{name} => <<"{value}">>' for name, value in values.items())
    bare.write(".hex/hex.config", f"{{'$repos', #{{<<\"hexpm\">> => #{{{entry}}}}}}}.\n")
    bare.run("rm -r config; mix deps.get")
    assert bare.contacted == {HUB}


def test_the_consumers_of_a_library_need_no_profile(world, bare):
    bare.check_out("tool", "")
    files = {"mix.exs": (bare.directory / "mix.exs").read_bytes()}
    world.registry.add(tarball("tool", "1.0.0", files, build_tools=["mix"]))
    world.registry.build()
    for name, source in (("by_hex", '"~> 1.0"'), ("by_path", 'path: "../tool"')):
        bare.add_project(name, f"{{:tool, {source}}},", "")
        bare.run("mix do deps.get + compile")
        assert HUB not in bare.contacted
    bare.enter(".").run(
        """elixir -e 'Mix.install([{:tool, path: "tool"}])'\n"""
        'cp -rL "$MIX_HOME/archives" .; MIX_ARCHIVES=~/archives mix archive.install hex tool --force'
    )
    assert HUB not in bare.contacted


def test_with_the_profile_off_no_sign_in_or_source_reaches_any_api(bare):
    bare.check_out("library", '{:ex_open, "~> 1.0"}')
    bare.environment["HUB_PROFILE"] = "off"
    personal = bare.personal_files()

    bare.run("mix deps.get && mix compile")
    assert bare.contacted == {"repo.hex.pm"}
    for script in ("mix hex.user auth", PUBLISH, f"HEX_API_KEY={PERSONAL} {PUBLISH}"):
        output = bare.try_run(f"{script} <<< $'y\\ny\\ny\\ny'")
        assert "published" not in output.text
        assert bare.requests == [], output.text
    assert bare.personal_files() == personal


def test_without_an_upstream_the_sign_in_survives_and_only_the_hub_receives_source(world, bare):
    with world.restarted(UPSTREAM_ENABLED="false"):
        assert "api_url: " not in world.page
        bare.check_out(
            "vault",
            DEPS.replace("organization", "repo"),
            selector="",
            options=world.block("mix, Laptop, Publish a package: Prevent"),
        )
        bare.run(world.block("mix, Laptop: Run once").replace("KEY", world.key()))

        assert "hex.user auth" not in bare.run("mix deps.get")
        assert not any(each.contains(PERSONAL) for each in bare.requests if each.host == HUB)
        for variable in ("", "HEX_API_URL=https://hex.pm/api", f"HEX_API_KEY={PERSONAL}"):
            assert_stops(bare, f"{variable} {PUBLISH}")

        publish = world.block("mix, Laptop, Publish a package: Publish")
        assert "published" in bare.run(publish.replace("=KEY", f"={world.key(HUB, 'api')}"))
        assert not bare.contacted & set(HEXPM)


def test_a_profile_and_a_selector_of_0_6_0_keep_working(world, bare):
    bare.write("old", world.script_of_0_6_0())
    bare.enter("work").run(f"HUB_KEY={world.key()} escript ~/old acme --yes --no-install")
    bare.assert_uses(HUB, tools=world.tools_of_old_setups)

    assert_fetches(bare.enter("shop"), "mix deps.get")
    assert "Updated" not in bare.run(f"{SAVED} acme --yes --no-install && {SAVED} status")

    printed = bare.enter("work").run(world.block("mix, Laptop: Run once"))
    assert ("Setup succeeded" in printed, "Updated" in printed) == (True, False)
    assert "lacks the current lines" in bare.run(f"{SAVED} status")
    bare.assert_uses(HUB)


def test_a_former_host_name_keeps_working(world, bare, tmp_path):
    bare.enter("work").set_up()
    teammate, new = Laptop(world, tmp_path / "teammate"), "https://new.test"
    teammate.run(f'cp -r "{bare.directory}" ~')
    teammate.environment["HUB_KEY"], job = world.key(), world.block("mix, CI: Run")
    setup = f"curl -fsSO {new}/hexhub-setup && escript hexhub-setup acme --no-install"

    with world.restarted(HEXHUB_URL=new):
        output = teammate.try_run(setup)
        assert (output.code, "HEXHUB_ALTERNATE_URLS" in output.text) == (1, True)

    with world.restarted(HEXHUB_URL=new, HEXHUB_ALTERNATE_URLS=f"https://{HUB}"):
        for laptop in (bare, teammate):
            assert "This project selects the profile" in laptop.run(f"{setup} && {SAVED} status")
            laptop.assert_uses(HUB)
            laptop.run(f"{SAVED} undo && test ! -e ~/.hexhub")
        teammate.run(f"({job})\nrm -r ~/.hexhub\n{setup} --machine --dir ~/job")
        teammate.assert_uses(HUB, ". ~/job/env.sh")
