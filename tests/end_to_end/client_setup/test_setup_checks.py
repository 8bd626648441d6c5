"""The setup and `status` succeed only if mix or rebar3 can fetch, with their own trust and version."""

import re
import shutil
import threading

import pytest

from hexhub.snippets import setup_script
from tests.end_to_end.client_setup.used_laptop import HUB, SAVED, SECOND, Laptop, running_world
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.setup_lab import replace_in
from tests.hexhub.http import certificates
from tests.support import setup_page

pytestmark = pytest.mark.subject("setup")


@pytest.fixture(scope="module", params=hex_clients.VERSIONS)
def world(request, tmp_path_factory):
    with running_world(tmp_path_factory.mktemp("world"), request.param) as world:
        yield world


@pytest.fixture
def laptop(world, tmp_path):
    return Laptop(world, tmp_path)


def assert_both_fail(laptop, *messages):
    for command in ("status", "--no-install"):
        output = laptop.try_run(f"{SAVED} {command}")
        assert (output.code, "succeeded" in output.text) == (1, False), output.text
        assert all(each in output.text for each in messages), output.text
        assert "UNSAFE" not in output.text
        assert "plain setup" not in output.text  # this hub's mirror is closed


def replace_signatures(world, host):
    """Serve hex.pm's signatures to the clients, but not to the script."""
    hub = world.network.servers[host]

    def respond(request):
        file = world.registry.files.get(request.path.removeprefix("/repo").replace("s/acme", ""))
        if request.headers["user-agent"] == "hexhub-setup" or file is None:
            return hub(request)
        return 200, {}, file

    return world.network.replaced(host, respond)


def test_a_client_that_rejects_the_signature_fails_despite_its_cache(world, laptop):
    assert laptop.set_up().count("fetched and verified") == 2
    assert not any("tarballs" in each.path for each in laptop.requests)
    laptop.assert_uses(HUB)

    with replace_signatures(world, HUB):
        versions = setup_script.NEWEST_HEX, setup_script.NEWEST_REBAR3
        assert_both_fail(laptop, *(f"{each} is the newest version" for each in versions))
        printed = laptop.run(f"{SAVED} --no-install --no-check")
    assert ("no fetch was checked" in printed, "succeeded" in printed) == (True, False)


def test_a_signature_error_names_the_plain_setup_of_an_open_mirror(world, laptop):
    laptop.run(f"curl -fsSo /dev/null https://{SECOND}/repo/packages/ex_open")
    with replace_signatures(world, SECOND):
        job = world.block("mix, CI: Run", SECOND)
        output = laptop.try_run(f"export HUB_KEY={world.key(SECOND)}\n{job}")
    assert (output.code, f"{SECOND}/setup/plain" in output.text) == (1, True), output.text


def test_unknown_output_of_hex_neither_stops_a_job_nor_passes(world, laptop):
    mix = shutil.which("mix", path=laptop.environment["PATH"])
    laptop.write("shims/mix", f'#!/bin/sh\n{mix} "$@" 2>&1 | tr a-z b-za\n')
    laptop.run("chmod +x ~/shims/mix")
    laptop.environment["PATH"] = f"{laptop.home}/shims:{laptop.environment['PATH']}"

    printed = laptop.run(f"export HUB_KEY={world.key()}\n{world.block('mix, CI: Run')}")

    assert ("no fetch was checked" in printed, "succeeded" in printed) == (True, False)
    assert (laptop.directory / "deps/ex_core").is_dir()


@pytest.mark.parametrize(
    ("line", "cause", "advice"),
    [
        (
            "Failed to update package a from repo hexpm, the registry key lists of the repo could"
            " not be updated: key_list_unavailable",
            "key_list_unavailable",
            "rejected the hub's signature",
        ),
        ("Uncaught error: enospc", "enospc", "Correct this error"),
    ],
)
def test_the_error_of_rebar3_is_shown_after_its_debug_lines(laptop, line, cause, advice):
    laptop.copy_profile("work")
    shim = f'touch "${{REBAR_CONFIG%/*}}/started"; seq -f "===> debug %g" 30; echo "===> {line}"'
    laptop.write("shims/rebar3", f"#!/bin/sh\n{shim}\n")
    laptop.run("chmod +x ~/shims/rebar3; rm mix.exs")
    output = laptop.try_run(f"PATH=~/shims:$PATH {SAVED} status")
    assert (output.code, cause in output.text, advice in output.text) == (1, True, True), (
        output.text
    )


def test_a_blocked_private_dependency_fails(world, laptop):
    laptop.copy_profile("work")
    laptop.run("rm rebar.config rebar.config.script")
    world.hubs[HUB].command("rules", "deny", "ex_core", "--repository", "acme")
    try:
        assert_both_fail(laptop, "is blocked")
    finally:
        world.hubs[HUB].command("rules", "remove", "deny ex_core", "--repository", "acme")


def test_a_reason_that_resembles_an_error_does_not_fail(world, laptop):
    laptop.copy_profile("work")
    laptop.run("rm rebar.config rebar.config.script")
    hub, reason = world.hubs[HUB], "it is blocked. Could not verify its signature"
    hub.command("rules", "deny", "acme/ex_core", "--version", "== 0.0.1", "--reason", reason)
    try:
        assert "fetched and verified" in laptop.run(f"{SAVED} --no-install")
    finally:
        hub.command("rules", "remove", "deny ex_core == 0.0.1", "--repository", "acme")


def test_a_mix_project_is_not_warned_about_rebar3_or_the_plain_setup(world, laptop):
    laptop.run(f"rm -r rebar.config ~/.config; mix hex.repo add acme https://{HUB}/repos/acme")
    assert not re.search("rebar3|older", laptop.set_up())

    laptop.write("work/deps/native/rebar.config", "{plugins, [builder]}.\n")
    assert "Make rebar3 trust" in laptop.set_up()


@pytest.mark.parametrize(("tools", "is_offered"), [(":rebar3", True), (":mix, :rebar3", False)])
def test_a_new_clone_is_offered_the_ca_for_a_locked_rebar3_dependency(laptop, tools, is_offered):
    laptop.run("rm -r rebar.config ~/.config")
    laptop.set_up()
    entry = f'"native": {{:hex, :native, "1.0.0", "00", [{tools}], [], "hexpm", "00"}}'
    laptop.write("work/mix.lock", f"%{{\n  {entry},\n}}\n")
    assert ("Make rebar3 trust" in laptop.set_up()) == is_offered


def test_a_project_that_mix_cannot_fetch_fails(laptop):
    laptop.copy_profile("work")
    laptop.run("rm rebar.config rebar.config.script")
    for old, new, message in (
        ('repo: "acme"', 'repo: "oban"', 'Unknown repository "oban"'),
        (":ex_core", ":ex_cora", "that your API key can fetch it"),
    ):
        replace_in(laptop.directory / "mix.exs", old, new)
        assert_both_fail(laptop, message)
        replace_in(laptop.directory / "mix.exs", new, old)

    laptop.run("mix hex.config https_proxy http://127.0.0.1:1")
    laptop.run('cd; mix hex.config https_proxy "$https_proxy"')
    output = laptop.try_run(f"unset https_proxy HTTPS_PROXY; {SAVED} status")
    assert (output.code, "tool's proxy settings" in output.text) == (1, True), output.text


def test_a_hub_without_public_packages_is_still_contacted(world, laptop):
    with world.restarted(UPSTREAM_ENABLED="false"):
        setup = setup_page.with_options(world.block("rebar3, Laptop: Run once"), "--yes")
        assert laptop.run(f"export HUB_KEY={world.key()}\n{setup}").count("reached the hub") == 2


def test_an_unavailable_upstream_does_not_stop_the_setup(world, laptop):
    hub, finished = world.network.servers[HUB], threading.Event()

    def hanging(request):
        if re.fullmatch(r"/repo/(names|packages/\w+)", request.path):
            finished.wait()
        return hub(request)

    with world.network.replaced(HUB, hanging):
        try:
            assert laptop.set_up().count("reached the hub") == 2
        finally:
            finished.set()


def test_a_project_with_its_own_loadconfig_alias_is_checked(laptop):
    alias = 'aliases: [loadconfig: [&Mix.Task.run("loadconfig", &1)], '
    replace_in(laptop.directory / "mix.exs", "aliases: [", alias)
    assert laptop.set_up().count("fetched and verified") == 2


def test_only_an_explicit_answer_makes_a_public_library_a_private_fork(world, laptop):
    laptop.copy_profile("work")
    laptop.add_project("native", "", "")
    for options in ("--yes <<< y", "<<< n"):
        printed = laptop.run(f"{SAVED} --no-install {options}")
        assert ("is a public package" in printed, "package allow" in printed) == (True, False)
        assert "organization:" not in (laptop.directory / "mix.exs").read_text()

    printed = laptop.run(f"{SAVED} --no-install <<< y")

    assert "Is this library a private fork of native?" in printed
    (command,) = re.findall(r"(?m)^  hexhub (package allow .*)", printed)
    variables = f"HEX_API_URL=https://{HUB}/api HEX_API_KEY={world.key(HUB, 'api')}"
    publish = f"mix deps.get && {variables} mix hex.publish package --yes"
    assert "exists at the upstream" in laptop.try_run(publish).text
    world.hubs[HUB].command(*command.split())
    assert "/acme/native" in laptop.run(publish)


def test_a_hub_without_a_cached_package_recognizes_a_public_library(world, laptop):
    laptop.copy_profile("work")
    laptop.add_project("native", "", "")
    hub, key = world.hubs[HUB], world.key()
    while samples := hub.request("GET", "/setup/profile", key=key).json()["sample_packages"]:
        hub.command("mirror", "evict", samples[0], "--yes")
    assert "native is a public package" in laptop.run(f"{SAVED} --no-install --yes")
    assert "organization:" not in (laptop.directory / "mix.exs").read_text()


def test_a_rebar3_organization_that_the_key_lacks_fails(laptop):
    laptop.copy_profile("work")
    replace_in(laptop.directory / "rebar.config", "[#", '[#{name => <<"hexpm:zeta">>}, #')
    assert_both_fail(laptop, "lists hexpm:zeta")


def test_an_allowlist_without_packages_does_not_stop_the_setup(world, laptop):
    world.hubs[HUB].command("rules", "deny", "*")
    try:
        assert laptop.set_up().count("reached the hub") == 2
    finally:
        world.hubs[HUB].command("rules", "remove", "deny *")


def test_the_setup_works_with_a_version_manager_that_has_no_default(world, laptop):
    for name in ("mix", "elixir", "rebar3"):
        program = shutil.which(name, path=laptop.environment["PATH"])
        laptop.write(f"shims/{name}", f'#!/bin/sh\ntest -f .tool-versions && exec {program} "$@"\n')
    laptop.run(
        'chmod +x ~/shims/*; touch .tool-versions; mkdir ~/mix; cp -rL "$MIX_HOME/archives" ~/mix'
    )
    laptop.environment["MIX_HOME"] = f"{laptop.home}/mix"
    laptop.environment["PATH"] = f"{laptop.home}/shims:{laptop.environment['PATH']}"
    laptop.run('mix local.rebar rebar3 "$MIX_REBAR3" --force')

    setup = world.block("mix, Laptop: Run once").replace("--no-install", "--yes")
    assert laptop.run(f"export HUB_KEY={world.key()}\n{setup}").count("and verified") == 2

    outside = laptop.enter(".").try_run(f"{SAVED} status")
    assert (outside.code, "No fetch was checked" in outside.text) == (1, True)


def trust_in_system(laptop, *files):
    """Replace the system's store for every Erlang that the laptop starts."""
    store = laptop.home.with_name("system.pem")
    store.write_text("".join(each.read_text() for each in files))
    laptop.environment["ERL_AFLAGS"] = f"""-eval 'public_key:cacerts_load("{store}")'"""


@pytest.mark.parametrize("variable", ["", "unset HEX_CACERTS_PATH"])
def test_the_setup_uses_a_private_ca_from_the_system_trust_store(world, laptop, variable):
    trust_in_system(laptop, world.network.authority)
    setup = setup_page.with_options(world.block("mix, Laptop: Run once"), "--yes")

    laptop.run(f"rm -r ~/.config; export HUB_KEY={world.key()}\n{variable}\n{setup}")

    del laptop.environment["HEX_CACERTS_PATH"]
    laptop.assert_uses(HUB)


@pytest.mark.parametrize(
    "command", ["mix help deps", "rebar3 version", f". ~/.hexhub/{HUB}/env.sh", "SETUP"]
)
def test_a_root_that_the_system_removes_leaves_every_bundle(world, laptop, tmp_path, command):
    roots = []
    for name in ("removed", "retained"):
        (tmp_path / name).mkdir()
        roots.append(certificates.write_with_authority(tmp_path / name, "a.test", issuer=name)[0])
    trust_in_system(laptop, *roots)
    texts = [each.read_text() for each in (*roots, world.network.authority)]
    laptop.write("all.pem", "".join(texts))
    laptop.environment |= {"HEX_CACERTS_PATH": f"{laptop.home}/all.pem", "HUB_KEY": world.key()}
    setup = setup_page.with_options(world.block("mix, Laptop: Run once"), "--yes")
    laptop.run(f"rm -r ~/.config\n{setup}")
    bundles = laptop.profile / "cacerts.pem", laptop.home / ".config/rebar3/hexhub.pem"
    assert all(texts[0] in bundle.read_text() for bundle in bundles)

    trust_in_system(laptop, roots[1])
    laptop.run(command.replace("SETUP", setup))

    for bundle in bundles:
        assert [text in bundle.read_text() for text in texts] == [False, True, True]


def test_a_certificate_for_another_host_is_rejected(world, laptop):
    world.network.servers["unlisted.test"] = world.network.servers[HUB]
    laptop.run(f"curl -fsS https://{HUB}/hexhub-setup | sed s/{HUB}/unlisted.test/ > script")
    output = laptop.try_run("escript script --public --no-install")
    assert (output.code, "tls_alert" in output.text, laptop.requests) == (1, True, [])


def test_undo_retains_a_restored_cache(world, laptop):
    laptop.write("job/packages/own.txt", "")
    setup = world.block("mix, CI: Run").partition("--machine")[0]
    laptop.run(f"export HUB_KEY={world.key()}\n{setup} --machine --dir ~/job")
    laptop.run("escript ~/job/hexhub-setup undo")
    assert [each.name for each in (laptop.home / "job").rglob("*")] == ["packages", "own.txt"]
