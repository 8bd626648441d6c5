"""The lines that a mix project commits, with and without a profile, in each way that mix starts.

docs/reference/clients.md lists the situations in which a selector does not apply.
"""

import itertools

import pytest

from tests.end_to_end.client_setup.used_laptop import (
    COMMIT,
    DEPS,
    EDITOR,
    HEXPM,
    HUB,
    PERSONAL,
    PUBLISH,
    SAVED,
    STRAY,
    Laptop,
    running_world,
)
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.mix import write_project
from tests.end_to_end.support.setup_lab import replace_in
from tests.support.packages import Requirement, mix_project, tarball

pytestmark = pytest.mark.subject("setup")

PLACEHOLDER = '# {:dep_from_hexpm, "~> 0.3.0"},'
UNWRAPPED_PATH = """elixir -e 'IO.write(System.get_env("PATH"))'"""
UNCHANGED = '[] = for {"HEX_" <> name, _} <- System.get_env(), name in ~w(HOME API_URL), do: name'
TASKS = "mix help --names | grep -E '^(deps|hex)([.]|$)'"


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


def test_local_tasks_need_no_profile(bare):
    bare.run('MIX_HOME=~/mix mix local.rebar rebar3 "$MIX_REBAR3" --force')
    bare.run("mix local.hex --if-missing --force && mix format mix.exs && mix help deps")
    assert bare.requests == []


def test_every_other_task_stops_until_the_setup(bare):
    tasks = bare.run(f"cd; {TASKS}").split()
    assert {"deps.get", "deps.update", "hex.publish", "hex.search"} < set(tasks)
    tasks += "compile", "hex.user auth", "do help + deps.get"
    for script in (PUBLISH, *(f"mix {task}" for task in tasks)):
        bare.assert_stopped(script)
    bare.environment |= STRAY
    bare.assert_stopped("mix hex.docs fetch ex_core 1.0.0 --organization acme")

    assert "This project selects the profile" in bare.set_up()
    bare.assert_fetches("mix deps.get")


@pytest.mark.parametrize("first", ["", "Hex.start()"])
def test_an_editor_fetch_before_loadconfig_requires_and_uses_the_profile(bare, first):
    bare.assert_stopped(EDITOR.format(first))
    bare.set_up()
    replace_in(bare.directory / "mix.exs", "app: :shop,", "app: :shop, hex: [http_concurrency: 3],")
    bare.assert_fetches(EDITOR.format(first)[:-1] + "; 3 = Hex.State.fetch!(:http_concurrency)'")


def test_iex_and_mix_do_require_and_use_the_profile(bare):
    scripts = "iex -S mix deps.get <<< 'System.halt()'", "mix do loadconfig + deps.get"
    bare.environment["PATH"] = bare.run(UNWRAPPED_PATH)  # iex cannot load the wrapper of mix
    for script in scripts:
        assert (f"{HUB}/setup" in bare.try_run(script).text, bare.requests) == (True, [])
    bare.copy_profile()
    for script in scripts:
        bare.assert_fetches(script)


def test_a_dockerfile_that_copies_only_mix_exs_stops_without_the_setup(bare):
    bare.run("mkdir ~/image; cp mix.exs ~/image")
    for script in ("mix deps.get --only prod", "MIX_ENV=prod mix release"):
        bare.enter("image").assert_stopped(script)


def test_the_setup_changes_only_mix_exs_so_a_clone_has_the_whole_selector(bare):
    bare.enter("client").run(f"rm rebar.config; git init -q && git add . && {COMMIT}")
    assert bare.set_up().split()[-3:] == ["git", "add", "mix.exs"]
    assert bare.run("git status -s") == " M mix.exs\n"
    added, removed, _ = bare.run("git diff --numstat").split()
    assert (int(added) <= 1 + 18, removed) == (True, "0")  # with the blank line above the block

    bare.run(f"{COMMIT} -a && git clone -q . ~/clone")

    bare.enter("clone").assert_fetches("mix deps.get")
    bare.try_run(f"{PUBLISH} <<< n")
    assert bare.contacted <= {HUB}
    bare.assert_stopped("rm -r ~/.hexhub; mix deps.get")


def test_the_setup_and_the_status_name_a_selector_that_git_does_not_track(bare):
    bare.enter("work").run("git init -q && git add .")
    printed = bare.set_up()
    assert "Updated mix.exs.\nCreated rebar.config.script.\n" in printed
    command = "git add mix.exs rebar.config rebar.config.script"
    assert printed.split()[-5:] == command.split()
    assert bare.run(f"{SAVED} status").count("Git does not track") == 1
    assert "Git" not in bare.run(f"{command} && {SAVED} status")


def test_runtime_values_aliases_and_a_release_are_unaffected(ready):
    show = 'fn _ -> IO.puts("database=#{Application.get_env(:shop, :database)}") end'
    aliases = f'[loadconfig: [&Mix.Task.run("loadconfig", &1)], reset: ["app.config", {show}]]'
    replace_in(ready.directory / "mix.exs", "[docs: &docs/1]", "aliases()")
    function = f"defp aliases, do: [docs: &docs/1] ++ {aliases}\n"
    replace_in(ready.directory / "mix.exs", "def application", f"{function}def application")
    for name, value in (("config", "default"), ("runtime", "runtime")):
        ready.write(f"shop/config/{name}.exs", f"import Config\nconfig :shop, database: :{value}\n")

    ready.assert_fetches("mix deps.get")

    assert "database=runtime" in ready.run("mix reset")
    code = "IO.inspect(Application.get_env(:shop, :database))"
    release = (
        f"MIX_ENV=prod mix release; rm -r ~/.hexhub; _build/prod/rel/shop/bin/shop eval '{code}'"
    )
    assert ready.run(release).split()[-1] == ":runtime"


def create_umbrella(laptop):
    """Set up an umbrella that has one child, and commit its state before the setup."""
    laptop.write("all/.keep", "")
    laptop.enter("all").run("mix new . --umbrella <<< y; cd apps; mix new shop")
    replace_in(laptop.directory / "apps/shop/mix.exs", PLACEHOLDER, DEPS)
    laptop.run(f"git init -q && git add . && {COMMIT}")
    return laptop.set_up()


def test_an_umbrella_and_its_children_require_and_use_the_profile(bare):
    create_umbrella(bare)
    bare.run("mv ~/.hexhub ~/hidden; cd apps; mix new later")
    replace_in(bare.directory / "apps/later/mix.exs", PLACEHOLDER, DEPS)
    scripts = [f"cd {each}; mix deps.get" for each in (".", "apps/shop", "apps/later")]
    scripts += EDITOR.format("").replace(":shop", ":all"), f"cd apps/shop; {EDITOR.format('')}"
    for script in scripts:
        bare.assert_stopped(script)
    bare.run("mv ~/hidden ~/.hexhub")
    for script in scripts:
        bare.assert_fetches(script)

    assert "apps/later/mix.exs lacks the current lines" in bare.run(f"{SAVED} status")
    assert "Updated apps/later/mix.exs." in bare.set_up()
    bare.assert_fetches("cd apps/later; " + EDITOR.format("").replace(":shop", ":later"))


def test_in_each_subset_of_an_umbrellas_files_a_build_that_reads_one_uses_the_hub(bare):
    files = create_umbrella(bare).split("git add")[-1].split()
    assert files == ["apps/shop/mix.exs", "config/config.exs", "mix.exs"]
    bare.run("git add . && git write-tree > ~/tree")
    for subset in (each for size in (1, 2, 3) for each in itertools.combinations(files, size)):
        bare.run(f"git reset -q --hard && git checkout -q $(cat ~/tree) -- {' '.join(subset)}")
        for folder, own in ((".", "mix.exs"), ("apps/shop", "apps/shop/mix.exs")):
            if {own, "config/config.exs"} & set(subset):
                bare.assert_fetches(f"cd {folder}; mix deps.get")
                bare.assert_stopped(f"cd {folder}; HOME=~/other mix deps.get")


def test_a_script_can_install_an_umbrellas_child_with_its_configuration(bare):
    create_umbrella(bare)
    code = 'Mix.install([{:shop, path: "apps/shop"}], config_path: "config/config.exs")'
    bare.run(f"elixir -e '{code}'")
    assert bare.contacted == {HUB}


def test_a_project_opened_by_another_projects_task_uses_the_hub(ready):
    ready.write("outer/mix.exs", mix_project("outer", "1.0.0")["mix.exs"].decode())
    code = 'Mix.ensure_application!(:hex); Mix.Project.in_project(:shop, "../shop", fn _ -> '
    ready.assert_fetches(f"""cd ../outer; mix run -e '{code}Mix.Task.run("deps.get") end)'""")


def test_renovate_needs_only_its_hex_configuration(ready):
    ready.run("mkdir ~/bot; cp ~/.hexhub/*/hex.config ~/bot; rm -r ~/.hexhub")
    ready.assert_fetches("HEX_HOME=~/bot mix deps.update ex_open ex_core")


def test_dependabot_sends_its_key_only_to_the_hub(world, bare):
    """Its parser runs before it configures Hex. It then changes only the hexpm repository."""
    bare.check_out("bot", '{:ex_open, "~> 1.0"}')
    parser = "mix run --no-deps-check --no-start --no-compile -e 'IO.inspect(Mix.Project.config())'"
    assert ("ex_open" in bare.run(f"DEPENDABOT=true {parser}"), bare.requests) == (True, [])
    values = {
        "url": f"https://{HUB}/repo",
        "public_key": world.hubs[HUB].public_key(),
        "auth_key": world.key(HUB, "repositories"),
    }
    entry = ", ".join(f'{name} => <<"{value}">>' for name, value in values.items())
    bare.write(".hex/hex.config", f"{{'$repos', #{{<<\"hexpm\">> => #{{{entry}}}}}}}.\n")
    bare.run("mix deps.get")
    assert bare.contacted == {HUB}
    assert f"https://{HUB}/api" in bare.run("mix hex.config api_url")


@pytest.mark.parametrize("has_profile", [False, True])
def test_the_selector_has_no_effect_on_the_consumers_of_a_library(world, bare, has_profile):
    if has_profile:
        bare.copy_profile()
    name = f"tool{int(has_profile)}"
    bare.check_out(name, '{:ex_open, "~> 1.0"}')
    main = f"escript: [main_module: {name.title()}],"
    replace_in(bare.directory / "mix.exs", "aliases:", f"{main} aliases:")
    bare.write(f"{name}/lib/{name}.ex", f"defmodule {name.title()} do def main(_), do: :ok end")
    bare.run(f"git init -q && git add . && {COMMIT}")
    files = {each: (bare.directory / each).read_bytes() for each in ("mix.exs", f"lib/{name}.ex")}
    needs = {"ex_open": Requirement("~> 1.0")}
    world.registry.add(tarball(name, "1.0.0", files, build_tools=["mix"], requirements=needs))
    world.registry.build()
    sources = {"hex": '"~> 1.0"', "path": f'path: "../{name}"', "git": f'git: "{bare.directory}"'}
    for kind, source in sources.items():
        bare.add_project(f"by_{kind}", f"{{:{name}, {source}}},", "")
        bare.run(f"mix do deps.get + run -e '{UNCHANGED}'")
        assert HUB not in bare.contacted
    bare.run('cp -rL "$MIX_HOME" ~/mix')
    for script in (
        f"""elixir -e 'Mix.install([{{:{name}, path: "{name}"}}]); {UNCHANGED}'""",
        f"mix archive.install hex {name} --force",
        f"mix escript.install hex {name} --force",
        f'mix escript.install git "$PWD/{name}" --force',
    ):
        bare.enter(".").run(f"export MIX_HOME=~/mix\n{script}")
        assert HUB not in bare.contacted


def test_a_dependency_evaluates_nothing_even_with_its_consumers_deps_path(bare):
    bare.check_out("child", "")
    shared = 'deps_path: Path.expand("../outer/deps", __DIR__),'
    replace_in(bare.directory / "mix.exs", "aliases:", f"{shared} aliases:")
    bare.assert_stopped("mix compile")
    replace_in(bare.directory / "mix.exs", "  hub = ", '  raise "evaluated"\n  hub = ')
    bare.directory = write_project(bare.home, "outer", "1.0.0", '[{:child, path: "../child"}]')
    bare.run(f"mix run -e '{UNCHANGED}'")


def test_an_unpacked_package_builds_without_a_profile_and_otherwise_uses_it(bare):
    """Nix and Gleam build it as the top project, and a fork is copied from `deps`."""
    bare.check_out("unpacked", "")
    bare.run("mix compile --no-deps-check --no-load-deps; touch hex_metadata.config")
    assert bare.requests == []
    for script in ("mix deps.get", "mix hex.user auth", f"HEX_API_KEY={PERSONAL} {PUBLISH}"):
        bare.assert_stopped(script)

    bare.copy_profile()
    bare.enter("shop").assert_fetches("touch hex_metadata.config; mix deps.get")


def test_no_exception_to_the_stop_lets_a_project_fetch_from_hexpm(bare):
    bare.assert_stopped("DEPENDABOT=false mix deps.get")
    replace_in(bare.directory / "mix.exs", "app: :", 'aliases: [format: ["deps.get"]], app: :')
    output = bare.try_run("mix format")
    assert ("offline" in output.text, bare.requests) == (True, []), output.text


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
            options=world.block("mix, Laptop, Publish a package: Prevent"),
        )
        bare.run(world.block("mix, Laptop: Run once").replace("KEY", world.key()))

        assert "hex.user auth" not in bare.run("mix deps.get")
        assert not any(each.contains(PERSONAL) for each in bare.requests if each.host == HUB)
        for variable in ("", "HEX_API_URL=https://hex.pm/api", f"HEX_API_KEY={PERSONAL}"):
            bare.assert_stopped(f"{variable} {PUBLISH}")

        publish = world.block("mix, Laptop, Publish a package: Publish")
        assert "published" in bare.run(publish.replace("=KEY", f"={world.key(HUB, 'api')}"))
        assert not bare.contacted & set(HEXPM)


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
