"""The setup changes only the projects that use the hub, however it ends.

`Laptop` checks after every command that no hub's credential reached another host.
"""

import pytest

from tests.end_to_end.client_setup.used_laptop import (
    FETCH,
    HUB,
    MIX_SELECTOR,
    PERSONAL,
    SAVED,
    SECOND,
    Laptop,
    running_world,
)
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.setup_lab import replace_in, selector
from tests.support import setup_page
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.source_registry import PEM
from tests.upgrade import releases

pytestmark = pytest.mark.subject("setup")

LAPTOP = "mix, Laptop: Run once"


@pytest.fixture(scope="module", params=hex_clients.VERSIONS)
def world(request, tmp_path_factory):
    with running_world(tmp_path_factory.mktemp("world"), request.param) as world:
        yield world


@pytest.fixture
def laptop(world, tmp_path):
    return Laptop(world, tmp_path)


def commit_selectors(laptop):
    """Give the work project the lines on /setup, as a teammate's commit does."""
    script = laptop.world.block("rebar3, Laptop, Select the hub in a project: Select")
    laptop.write("work/rebar.config.script", script + "\n")
    laptop.write("work/rebar.config", "{deps, [erl_core, erl_open]}.\n" + selector("acme"))
    if ".hexhub" not in (laptop.home / "work/mix.exs").read_text():
        setup_page.commit_block(laptop.home / "work", laptop.world.block(MIX_SELECTOR))


def test_the_setup_can_be_repeated_and_undone_without_changing_personal_files(world, laptop):
    personal, first_key = laptop.personal_files(), world.key()
    assert len(world.block(LAPTOP).splitlines()) <= 3
    laptop.enter("client").set_up(SECOND)
    assert "Setup succeeded" in laptop.enter("work").set_up(key=first_key)
    assert laptop.profile.stat().st_mode & 0o777 == 0o700
    laptop.assert_uses(HUB)
    assert "global_tool ran" in laptop.run(f"{SAVED} status && rebar3 get-deps")

    laptop.run(
        "mix hex.repo add own https://own.test --auth-key mine && mix hex.config http_timeout 7"
    )
    own_settings = laptop.profile / ".config/rebar3/rebar.config"
    own_settings.write_text("{erl_opts, []}.\n")
    assert "This project selects the profile" in laptop.set_up()
    assert not any(each.contains(first_key) for each in laptop.requests)  # not even to revoke it
    stored = (laptop.profile / "hex.config").read_text()
    assert ("mine" in stored, "http_timeout" in stored, first_key in stored) == (True, True, False)
    assert own_settings.read_text() == "{erl_opts, []}.\n"
    replace_in(laptop.directory / "mix.exs", "repo:", "organization:")
    laptop.assert_uses(HUB)
    assert laptop.personal_files() == personal
    laptop.assert_open_source_builds_without_the_hub()

    personal = laptop.personal_files()
    with world.network.replaced(HUB):
        offline = laptop.try_run(f"{SAVED} status")
        assert (offline.code, "hexpm, acme" in offline.text) == (1, True)
        laptop.run(world.block("mix, Laptop, Undo"))
    assert (laptop.profile.exists(), laptop.personal_files()) == (False, personal)
    assert world.accepts(first_key)
    without_script = laptop.run(world.block("mix, Laptop, Undo"))  # as in a second project
    assert ("mix.exs:" in without_script, "deps.unlock" in without_script) == (True, True)
    laptop.assert_stops()
    laptop.run("HUB_PROFILE=off mix loadconfig && HUB_PROFILE=off rebar3 version")
    laptop.enter("client").assert_uses(SECOND)


def test_a_failed_setup_changes_nothing(world, laptop):
    commit_selectors(laptop)
    other_key, hub = world.key(SECOND), world.network.servers[HUB]
    laptop.enter("client").set_up(SECOND, other_key)
    laptop.enter("work").run(f"curl -fsSO https://{HUB}/hexhub-setup")
    laptop.environment["HUB_KEY"] = world.key()
    setup = "escript hexhub-setup acme --yes --no-install"

    def serving(path, response):
        return lambda request: response if request.path.endswith(path) else hub(request)

    forged = (200, {}, world.registry.files["/repos/acme/names"])
    redirect = (302, {"location": "https://hex.pm/"}, b"")
    failures = [
        (None, setup, "Cannot reach"),
        (hub, f"env -u HEX_CACERTS_PATH {setup}", "HEX_CACERTS_PATH"),
        (hub, f"HUB_KEY={'0' * 32} {setup}", "rejected the API key"),
        (hub, f"HUB_KEY= {setup}", "empty or malformed"),
        (hub, f"env -u HUB_KEY CI=true {setup}", "HUB_KEY is not set"),
        (hub, f"HUB_KEY={other_key} {setup}", f"belongs to {SECOND}"),
        (hub, f"{setup} zeta", "cannot fetch from the organization zeta"),
        (hub, f"{setup} --public", "requires an API key"),
        (hub, f"{setup} --dir ~", "is not empty"),
        (hub, f"GITHUB_ENV=~/job {setup} --machine", "would override the profile"),
        (serving("/public_key", (200, {}, PEM)), setup, "signing key differs"),
        (serving("/names", forged), setup, "lacks the hub's signature"),
        (serving("/profile", redirect), setup, "HTTP 302"),
    ]
    before = laptop.all_files()
    for server, command, message in failures:
        with world.network.replaced(HUB, server):
            output = laptop.try_run(command)
        assert (output.code, message in output.text) == (1, True), output.text
        assert laptop.all_files() == before
    laptop.assert_stops()


def test_an_interrupted_setup_or_undo_either_stops_a_build_or_uses_the_hub(world, laptop):
    commit_selectors(laptop)
    personal, checked = laptop.personal_files(), set()
    for arguments in ("acme --no-install", "acme --no-install", "undo"):
        laptop.environment["HUB_KEY"] = world.key()
        for _ in laptop.interruptions(arguments):
            assert laptop.personal_files() == personal
            files = [each for each in laptop.profile.rglob("*") if each.is_file()]
            state = frozenset(each.read_bytes() for each in files if ".hexhub-" not in each.name)
            for tool, name in (("mix", "select.exs"), ("rebar3", "select.script")):
                is_selectable = (laptop.profile / name).exists()
                if (case := (tool, is_selectable and state)) in checked:
                    continue
                checked.add(case)
                if is_selectable:
                    laptop.assert_uses(HUB, tools=[tool])
                else:
                    laptop.assert_stops([tool])
    assert not laptop.profile.exists()


def test_the_browser_issues_a_key_that_signing_out_revokes(world, laptop):
    commit_selectors(laptop)
    assert laptop.sign_in(world.block(LAPTOP), "deny")[0] == 1
    assert not laptop.profile.exists()

    code, printed = laptop.sign_in(world.block(LAPTOP))
    assert code == 0, printed
    world.secrets[HUB].add(key := laptop.stored_key())
    laptop.run(world.block(LAPTOP))
    assert laptop.stored_key() == key
    laptop.assert_uses(HUB)
    assert "1.0.0" in laptop.run("mix hex.info ex_core --organization acme")
    variables = f"export HEX_API_URL=https://{HUB}/api HEX_API_KEY={key}"
    refused = laptop.try_run(
        f"{variables}; mix deps.get && mix hex.publish package --organization acme --yes"
    )
    assert (refused.code, laptop.contacted) == (1, {HUB})
    assert "not authorized" in refused.text

    laptop.run(f"{SAVED} logout && ! grep -r {key} ~")
    assert not world.accepts(key)
    for tool in FETCH:
        assert laptop.fetch(tool)[1] == {}
        assert laptop.contacted <= {HUB}


def test_a_project_without_a_selector_fails_the_status_and_does_not_publish_to_hexpm(world, laptop):
    laptop.enter(".").set_up()
    laptop.enter("open_source").run(f"{SAVED} status")
    status = laptop.enter("work").try_run(f"{SAVED} status")
    assert status.code == 1
    assert "mix.exs does not select" in status.text
    assert "erl_core is a package of acme" in status.text
    assert laptop.fetch("mix")[1] == {}
    assert not any("core" in each.path for each in laptop.requests)

    laptop.enter("open_source").set_up()
    publish = world.block("mix, Laptop, Publish a package: Publish")
    laptop.run(f"mix deps.get\n{publish.replace('=KEY', '=' + world.key(HUB, 'api'))}")
    assert laptop.contacted == {HUB}

    del laptop.environment["HEX_API_URL"]
    laptop.assert_stopped("rm -r ~/.hexhub && mix hex.publish package --organization acme --yes")


def test_limited_keys_build_and_publish(world, laptop):
    key = world.key(HUB, "fetch:acme/ex_core", "fetch:acme/erl_core")
    laptop.enter(".").set_up(key=key)
    assert "erl_core is a package of acme" in laptop.enter("work").try_run(f"{SAVED} status").text
    laptop.run(f"{SAVED} acme --yes --no-install && {SAVED} status")
    laptop.assert_uses(HUB)
    laptop.run("mix do deps.get + compile && rebar3 compile")

    laptop.enter("open_source").set_up(key=key)
    publish = world.block("mix, Laptop, Publish a package: Publish")
    key = world.key(HUB, "releases", "repositories")
    assert "published" in laptop.run(
        f"mix deps.get\n{publish.replace('=KEY', '=' + key)} --replace"
    )


def test_a_whole_machine_includes_the_rebar3_that_mix_starts(world, laptop):
    personal = laptop.personal_files()
    laptop.run(f"export HUB_KEY={world.key()}\n{world.block('mix, CI: Run')}\n{SAVED} status")
    selected = f". ~/.hexhub/{HUB}/env.sh"
    laptop.assert_uses(HUB, selected)
    replace_in(laptop.directory / "mix.exs", ":ex_open", ":native")

    for prefix in (selected, "rm -r _build deps ~/.hexhub/*/cache"):
        assert "builder ran" in laptop.run(f"{prefix}\nmix deps.get && mix deps.compile")
        assert laptop.contacted == {HUB}
        commit_selectors(laptop)
    assert laptop.personal_files() == personal

    laptop.enter("client").set_up(SECOND)
    laptop.assert_uses(SECOND, f"{selected}; export HEX_API_KEY={world.key()}")


def test_a_later_github_step_uses_a_profile_in_another_directory(world, laptop):
    commit_selectors(laptop)
    laptop.without_stray_variables()
    setup = world.block("mix, CI: Run").partition("--machine")[0]
    laptop.run(
        f"rm -r ~/.config; export HUB_KEY={world.key()} GITHUB_ENV=~/job\n{setup} --machine --dir ~/p"
    )

    lines = (laptop.home / "job").read_text().splitlines()
    laptop.environment |= dict(line.split("=", 1) for line in lines)
    laptop.assert_uses(HUB)

    laptop.run("escript ~/p/hexhub-setup undo && ! test -e ~/p && ! grep -r . ~/.config")


def test_a_selector_has_no_effect_in_a_dependency(world, laptop):
    for name, project, tool, file in (
        ("ex_carrier", mix_project, "mix", "mix.exs"),
        ("erl_carrier", rebar3_project, "rebar3", "rebar.config.script"),
    ):
        lines = world.block(f"{tool}, Laptop, Select the hub in a project: Select") + "\n"
        files = project(name, "1.0.0")
        files[file] = files.get(file, b"") + lines.encode()
        world.registry.add(tarball(name, "1.0.0", files, build_tools=[tool]))
    world.registry.build()
    laptop.add_project("user", '{:ex_carrier, "~> 1.0"}, {:erl_carrier, "~> 1.0"},', "erl_carrier,")

    laptop.run("mix deps.get && mix compile && rebar3 compile")

    assert HUB not in laptop.contacted


def test_a_redirected_profile_stops_the_build(laptop):
    laptop.copy_profile("work")
    for change in ("hex.repo remove hexpm", "hex.config trusted_mirror_url https://repo.hex.pm"):
        laptop.run(f"mix {change}")
        assert (SAVED in laptop.fetch("mix")[0].text, laptop.requests) == (True, [])
        laptop.run(f"! {SAVED} status && {SAVED} --no-install")
    laptop.assert_uses(HUB, tools=["mix"])
    option = 'hex: [trusted_mirror_url: "https://hex.pm"],'
    replace_in(laptop.directory / "mix.exs", "app: :work,", f"app: :work, {option}")
    assert "Remove trusted_mirror_url" in laptop.fetch("mix")[0].text


def test_a_mirror_in_the_project_stops_a_job_before_it_receives_the_key(world, laptop):
    job = f"export HUB_KEY={world.key()}\n{world.block('mix, CI: Run')}"
    laptop.run(job)
    option = 'hex: [trusted_mirror_url: "https://hex.pm"],'
    replace_in(laptop.directory / "mix.exs", "app: :work,", f"app: :work, {option}")

    for command in (job, f"{SAVED} run mix deps.get", f". ~/.hexhub/*/env.sh; {SAVED} status"):
        output = laptop.try_run(command)
        assert (output.code, "trusted_mirror_url in mix.exs" in output.text) == (1, True)


def test_one_private_repository_does_not_satisfy_a_selector(world, laptop):
    laptop.write("hub.pem", world.hubs[HUB].public_key())
    options = f"--public-key ~/hub.pem --auth-key {world.key()}"
    laptop.run(f"mix hex.repo add acme https://{HUB}/repos/acme {options}")
    laptop.run(f"mix hex.repo add hub https://{HUB}/repo {options}")
    commit_selectors(laptop)
    replace_in(laptop.directory / "mix.exs", "repo:", "organization:")

    laptop.assert_stops(["mix"])


def test_a_job_uses_its_own_key_although_the_user_has_a_profile(world, laptop):
    user_key, job_key = world.key(), world.key()
    laptop.set_up(key=user_key)
    laptop.run(f"HUB_KEY={job_key} {SAVED} acme --machine --dir ~/job --no-install")

    for tool in FETCH:
        laptop.assert_uses(HUB, ". ~/job/env.sh", [tool])
        assert not any(each.contains(user_key) for each in laptop.requests)


def test_rebar3_trusts_a_private_ca_until_its_last_hub_is_undone(world, laptop):
    laptop.write(".config/rebar3/rebar.config", "{erl_opts, []}.")
    personal = laptop.personal_files()
    for project, host in (("work", HUB), ("client", SECOND)):
        block = setup_page.with_options(world.block(LAPTOP, host), "--yes")
        laptop.enter(project).run(f"export HUB_KEY={world.key(host)}\n{block}")

    job = f"{SAVED.replace(HUB, SECOND)} --machine --dir ~/job --public --no-install"
    laptop.run(f"{job} && escript ~/job/hexhub-setup undo")
    laptop.run(f"{SAVED} undo")
    laptop.assert_uses(SECOND, tools=["rebar3"])

    laptop.run(f"{SAVED.replace(HUB, SECOND)} undo")
    assert laptop.personal_files() == personal


def mix_file(options):
    module = f"P{len(options)}"
    return (
        f"defmodule {module} do\n  use Mix.Project\n  def project do\n    [{options}]\n  end\nend\n"
    )


MIX_APP = (
    'app: :a, version: "1.0.0", '
    'deps: [{:ex_core, "~> 1.0", organization: "acme"}, {:ex_open, "~> 1.0"}]'
)
REBAR3_DEPS = "{deps, [erl_core, erl_open]}.\n"
LAYOUTS = {
    "computed config_path": {
        "mix.exs": mix_file(f'{MIX_APP}, config_path: Path.expand("../shared.exs", __DIR__)'),
        "../shared.exs": "import Config\n",
    },
    "another tool's config_path": {
        "mix.exs": mix_file(f'{MIX_APP}, lint: [config_path: "lint.yml"]'),
    },
    "child with its own configuration": {
        "mix.exs": mix_file('apps_path: "services"'),
        "services/a/mix.exs": mix_file(MIX_APP),
    },
    "rebar3 umbrella": {
        "rebar.config": "{deps, []}.\n",
        "apps/a/rebar.config": REBAR3_DEPS,
        "apps/a/src/a.app.src": '{application, a, [{vsn, "1"}]}.\n',
    },
    "REBAR_CONFIG=ci.config": {"ci.config": REBAR3_DEPS},
    "REBAR_CONFIG=./rebar.config": {"rebar.config": REBAR3_DEPS},
}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_status_fails_until_every_directory_of_a_project_uses_the_hub(laptop, layout):
    laptop.copy_profile()
    for name, text in LAYOUTS[layout].items():
        laptop.write(f"project/{name}", text)
    if "=" in layout:
        laptop.environment.update([layout.split("=")])

    laptop.enter("project")
    assert laptop.try_run(f"{SAVED} status").code == 1
    laptop.run(f"{SAVED} acme --yes --no-install && {SAVED} status")

    for name in LAYOUTS[layout]:
        if name.endswith(("mix.exs", ".config")):
            laptop.enter(f"project/{name.rpartition('/')[0]}")
            laptop.assert_uses(HUB, tools=["mix" if name.endswith("mix.exs") else "rebar3"])


def test_a_rebar3_umbrella_without_a_root_configuration_gets_a_selector(laptop):
    for name, text in LAYOUTS["rebar3 umbrella"].items():
        laptop.write(f"project/{name}", text)
    laptop.enter("project").run("rm rebar.config")

    laptop.set_up()

    laptop.assert_uses(HUB, tools=["rebar3"])


@pytest.mark.parametrize(
    "option",
    [
        ', config_path: "config/#{Mix.env()}.exs"',
        ', config_path: if(Mix.env() in [:uat], do: "config/uat.exs", else: "config/config.exs")',
        '] ++ if(Mix.env() == :uat, do: [config_path: "../../config/config.exs"], else: []) ++ [',
        '] ++ elem(Code.eval_string(System.get_env("PROJECT_OPTIONS", "[]")), 0) ++ [',
    ],
    ids=["interpolated", "conditional value", "conditional option", "evaluated code"],
)
def test_a_config_path_that_depends_on_the_environment_needs_the_block(laptop, option):
    """The former selector is in a file that some environments do not read."""
    pin, former = setup_page.former_lines(releases.V0_6_0, f"https://{HUB}")
    options = pin + MIX_APP.replace('"acme"', "@org") + option
    laptop.write("project/mix.exs", mix_file(options).replace("  def ", '  @org "acme"\n  def '))
    laptop.write("project/config/config.exs", f"import Config\n{former}\n")
    for name in ("project/config/dev", "project/config/uat", "../config/config"):
        laptop.write(f"{name}.exs", "import Config\n")
    laptop.copy_profile()

    output = laptop.enter("project").try_run(f"{SAVED} status")
    assert (output.code, "mix.exs does not select" in output.text) == (1, True)

    laptop.run(f"{SAVED} --yes --no-install && {SAVED} status")
    laptop.assert_uses(HUB, "export MIX_ENV=uat", ["mix"])


def test_the_status_finds_a_private_package_wherever_rebar3_declares_it(laptop):
    laptop.copy_profile()
    for term, is_private in {
        "{profiles, [{test, [{deps, [erl_core]}]}]}": True,
        '{plugins, [{erl_core, "1.0.0"}]}': True,
        "{project_plugins, [{core, {pkg, erl_core}}]}": True,
        '{deps, [erl_core]}. {hex, [{repos, [#{name => <<"other">>}]}]}': True,
        '{deps, [{erl_core, {git, "https://forge.test/core", {tag, "1"}}}]}': False,
    }.items():
        laptop.write("project/rebar.config", f"{term}.\n")
        output = laptop.enter("project").try_run(f"{SAVED} status")
        assert (output.code, "is a package of acme" in output.text) == (is_private, is_private)


def install_0_5_0(laptop, host):
    """Its manual required removing the variables and rebar3's sign-in."""
    laptop.enter("open_source").run("rm ~/.config/rebar3/hex.config")
    laptop.without_stray_variables()
    laptop.run("\n".join(laptop.world.block_of_0_5_0(f"{tool}-laptop", host) for tool in FETCH))
    laptop.enter("work")


def test_the_setup_of_0_5_0_works_until_it_is_removed(world, laptop):
    # That setup itself sends its key to hex.pm for a global plugin.
    plugins = laptop.home / ".config/rebar3/rebar.config"
    replace_in(plugins, "{plugins,", "{disabled,")
    install_0_5_0(laptop, HUB)
    commit_selectors(laptop)
    laptop.assert_uses(HUB, tools=world.tools_of_old_setups)
    laptop.enter("open_source").run(
        f"mix hex.config api_key {world.key()}\nmix hex.organization auth acme --key {world.key()}\n"
        f"mix hex.repo add own https://own.test --auth-key {PERSONAL}"
    )
    laptop.write(
        ".config/rebar3/hex.config", f'#{{<<"hexpm">> => #{{repo_key => <<"{world.key()}">>}}}}.'
    )
    personal = laptop.personal_files()

    assert "remove-old-setup" in laptop.enter("work").set_up()
    assert "without a selector" in laptop.try_run(f"{SAVED} remove-old-setup").text
    assert laptop.try_run(f"HEX_API_KEY={world.key()} {SAVED} remove-old-setup --yes").code == 1
    assert laptop.personal_files() == personal

    for _ in laptop.enter("client").interruptions("remove-old-setup --yes"):
        for tool in FETCH:
            laptop.fetch(tool)
            assert laptop.requests
    remaining = b"".join(laptop.personal_files().values()).decode()
    assert not any(secret in remaining for secret in world.secrets[HUB])
    assert "own.test" in remaining
    replace_in(plugins, "{disabled,", "{plugins,")
    laptop.write("hexpm.pem", PEM.decode())  # the stand-in cannot sign with hex.pm's key
    laptop.run("mix hex.repo set hexpm --public-key ~/hexpm.pem")
    laptop.assert_open_source_builds_without_the_hub()
    laptop.enter("work").assert_uses(HUB)


def test_the_0_5_0_setup_of_another_hub_neither_satisfies_nor_redirects_a_selector(laptop):
    install_0_5_0(laptop, SECOND)
    commit_selectors(laptop)
    laptop.assert_stops()

    laptop.set_up()

    laptop.assert_uses(HUB)
    assert "no older setup" in laptop.run(f"{SAVED} remove-old-setup --yes")
