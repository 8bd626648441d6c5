"""The lines that the setup command adds to projects of different shapes."""

import pytest

from hexhub.snippets import Target, render
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mix import mix_home
from tests.end_to_end.support.rebar3 import require_rebar3
from tests.support.setup_page import with_options

pytestmark = [pytest.mark.subject("setup"), pytest.mark.mix]

SETUP = "escript ~/.hexhub/*/hexhub-setup --no-install"
ENTRY = b'{repos, [#{name => <<"hexpm:acme">>}]}'


@pytest.fixture(scope="module")
def home(node, mara, tmp_path_factory):
    for name in ("acme", "zeta"):
        node.create_organization(name, admin="mara")
    target = Target(node.url, "acme", read_key=node.create_key("mara", "repositories"))
    folder = tmp_path_factory.mktemp("home")
    Machine(folder, folder, {}).run(with_options(render("profile", target), "--no-install"))
    return folder


@pytest.fixture
def machine(home, tmp_path):
    return Machine(home, tmp_path, {"MIX_HOME": mix_home()})


def test_an_umbrella_and_its_children_select_the_profile_and_stay_formatted(node, machine):
    machine.run("mix new . --umbrella --module Shop && cd apps && mix new child")
    assert machine.try_run(f"{SETUP} <<< n").code == 1
    machine.run(f"! grep -r {node.url} .")

    machine.run(f"{SETUP} <<< y && mix format --check-formatted")

    machine.directory /= "apps/child"
    assert "This project selects the profile" in machine.run(SETUP)
    assert f"{node.url}/repos/zeta" in machine.run("mix hex.repo list")
    assert ".invalid" in machine.run("HUB_PROFILE=off mix hex.config api_url")
    assert f"{node.url}/api" in machine.run("echo [] > ../../config/config.exs; mix hex.config")


def test_a_language_server_that_started_hex_first_uses_the_profile(node, machine):
    machine.run(f"mix new . --app shop && {SETUP} --yes")
    code = """
        Mix.start(); Mix.Local.append_archives(); Mix.Hex.start()
        Mix.Project.in_project(:shop, ".", fn _ -> :ok end)
        IO.puts(Hex.Repo.get_repo("hexpm").url)
    """
    assert f"{node.url}/repo" in machine.run(f"elixir -e '{code}'")


def test_existing_hex_options_still_apply(machine):
    source = "defmodule A do\nuse Mix.Project\ndef project, do: [hex: [http_timeout: 77]]\nend\n"
    (machine.directory / "mix.exs").write_text(source)
    assert "Updated mix.exs" in machine.run(f"{SETUP} --yes")
    assert "77" in machine.run("mix hex.config http_timeout")


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (b"{deps, []}. % Zo\xc3\xab", b"{deps, []}. % Zo\xc3\xab\n\n{hex, [" + ENTRY + b"]}.\n"),
        (b"{deps, []}.\r\n", b"{deps, []}.\r\n\r\n{hex, [" + ENTRY + b"]}.\r\n"),
        (b"{hex, [{doc, edoc}]}.\n", b"{hex, [" + ENTRY + b", {doc, edoc}]}.\n"),
        (b"{hex, [{repos, []}]}.\n", b"{hex, [{repos, []}]}.\n"),
    ],
)
def test_rebar3_retains_its_configuration_and_script(machine, before, after):
    require_rebar3()
    config = machine.directory / "rebar.config"
    config.write_bytes(before)
    script = 'io:format("~ts~n", [os:getenv("REBAR_GLOBAL_CONFIG_DIR")]), CONFIG.\n'
    config.with_suffix(".config.script").write_text(script)

    assert "hexpm:ORGANIZATION" in machine.run(f"{SETUP} --yes")
    assert config.read_bytes() == before
    output = machine.try_run(f"{SETUP} acme --yes")

    assert config.read_bytes() == after
    assert ("rebar.config was not changed" in output.text) == (before == after) == output.code
    assert "/.hexhub/" in machine.run("rebar3 version")
