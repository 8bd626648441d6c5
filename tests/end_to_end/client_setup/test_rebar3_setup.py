"""The rebar3 setup on a laptop with a global plugin, and with one name in two organizations."""

import re

import pytest

from tests.end_to_end.support.setup_lab import fetched, packages, running_lab, selector
from tests.support import matrix, setup_page
from tests.support.packages import rebar3_project, tarball
from tests.support.source_registry import Registry

pytestmark = pytest.mark.subject("setup")

SETUP = "rebar3, Laptop: Run once"
SAVED = "escript ~/.hexhub/*/hexhub-setup"
PLUGIN = b"""-module(probe).
-export([init/1]).
init(State) ->
    [report(Name, State) || Name <- [<<"acme">>, <<"hexpm:acme">>]],
    {ok, State}.
report(Name, State) ->
    try rebar_hex_repos:get_repo_config(Name, State) of
        {ok, #{api_url := Url}} -> io:format("found ~s at ~s~n", [Name, Url])
    catch throw:_ -> ok
    end.
"""
"""Repeats the two lookups of `--repo acme` before rebar3_hex 7.3, which crashes if both succeed."""


@pytest.fixture(
    scope="module",
    params=matrix.cases(
        ["oldest-true", "oldest-false", "current-true", "current-false"],
        routine=["current-true", "current-false"],
    ),
)
def lab(request, tmp_path_factory):
    plugin = tarball("probe", "1.0.0", rebar3_project("probe", "1.0.0") | {"src/probe.erl": PLUGIN})
    with running_lab(tmp_path_factory.mktemp("lab"), *request.param.split("-"), [plugin]) as lab:
        key = lab.node.create_key("mara", "api", name="namesake")
        for body in packages("core", "zeta"):
            lab.node.must_publish(body, key, "zeta")
        lab.open_page()
        yield lab


@pytest.fixture
def laptop(lab, request):
    machine = lab.machine(request.node.originalname)
    machine.run("mkdir -p ~/.config/rebar3\n" + setup_page.without_installation(lab.block(SETUP)))
    return machine


def profile_config(laptop):
    return next(laptop.home.glob(".hexhub/*/.config/rebar3/rebar.config"))


def fetch(laptop, config):
    """Resolve a new project. The laptop retains rebar3's cache from the earlier ones."""
    (laptop.directory / "rebar.config").write_text(config)
    output = laptop.try_run("rm -rf _build rebar.lock; rebar3 get-deps")
    return output, fetched(laptop, "rebar3")


def test_a_global_plugin_comes_from_the_hub_and_finds_one_publishing_target(lab, laptop):
    for cdn in ("", '{rebar_packages_cdn, "https://repo.hex.pm"}.\n'):
        (laptop.home / ".config/rebar3/rebar.config").write_text("{plugins, [probe]}.\n" + cdn)
        laptop.run("rm -rf ~/.hexhub/*/cache")

        output, _ = fetch(laptop, selector("acme"))

        assert lab.outside.requests == []
        assert set(re.findall(r"found (.*)", output.text)) == {f"hexpm:acme at {lab.node.url}/api"}


def test_a_project_uses_only_the_organizations_that_it_lists(laptop):
    for name in ("zeta", "acme"):
        assert fetch(laptop, "{deps, [erl_core]}.\n" + selector(name))[1] == {"core": name}
    for name in ("erl_tools", "erl_pro"):  # of zeta, and of its vendor
        output, installed = fetch(laptop, f"{{deps, [{name}]}}.\n" + selector("acme"))
        assert (output.code, installed) == (1, {})

    output, installed = fetch(laptop, "{deps, [erl_core]}.\n")
    assert (output.code, installed) == (1, {})
    assert "rebar.config lists no organization" in laptop.try_run(f"{SAVED} status").stderr
    assert fetch(laptop, "{deps, [erl_mirrored]}.\n")[1] == {"mirrored": "upstream"}


def test_the_only_organization_of_a_machine_is_the_default_unless_a_project_lists_another(
    lab, laptop
):
    page = lab.browser.get("/setup?repository=zeta").body.decode()
    key = lab.node.create_key("mara", "repository:zeta", name="zeta")
    job = setup_page.without_installation(setup_page.block(page, "rebar3, CI: Run"))
    laptop.run(f"export HUB_KEY={key}; rm rebar.config\n{job}")

    assert fetch(laptop, "{deps, [erl_core, erl_pro]}.\n")[1] == {"core": "zeta", "pro": "oban"}
    output, installed = fetch(laptop, "{deps, [erl_core]}.\n" + selector("acme"))
    assert (output.code, installed) == (1, {})


def test_globally_listed_organizations_follow_those_of_the_project(laptop):
    profile_config(laptop).write_text(selector("acme"))
    _, installed = fetch(laptop, "{deps, [erl_core, erl_forked]}.\n" + selector("zeta"))
    assert installed == {"core": "zeta", "forked": "acme"}


def test_the_publishing_step_selects_its_organization(lab, laptop):
    terms = lab.block("rebar3, Laptop, Publish a package: Add")
    output, _ = fetch(laptop, re.sub(r"\{rebar3_hex, .*?\}", "probe", terms) + "\n")
    assert set(re.findall(r"found (\S+)", output.text)) == {"hexpm:acme"}


def test_an_organization_on_another_server_receives_no_key(lab, laptop):
    server, received = Registry("other"), set()

    def respond(path, authorization):
        received.add((path.split("/")[1], authorization))
        return 404, {}, b""

    server.respond = respond
    with server.serve() as url:

        def entries(*names):
            return re.sub(
                r'hexpm:(\w+)">>', rf'\g<0>, repo_url => <<"{url}/\1">>', selector(*names)
            )

        profile_config(laptop).write_text(entries("global"))
        output, _ = fetch(laptop, "{deps, [missing]}.\n" + entries("zeta", "other"))

    assert "Package not found in any repo" in output.text
    # rebar3 3.28 does not contact an organization's own URL.
    contacted = ("zeta", "other", "global") if lab.version == "oldest" else ()
    assert received == {(name, None) for name in contacted}


def test_the_diagnostic_script_reports_a_setup_that_omits_global_plugins(lab, laptop):
    script = laptop.home / ".config/rebar3/rebar.config.script"
    script.write_text(f'%% HexHub setup\nos:putenv("HEX_CDN", "{lab.node.url}/repo"), CONFIG.\n')
    assert "BAD   rebar3 has the setup of HexHub 0.5.0" in laptop.try_run(lab.doctor()).text
