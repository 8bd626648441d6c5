"""Every snippet is valid for its consumer. tests/end_to_end/client_setup/test_setup_snippets.py executes them."""

from __future__ import annotations

import asyncio
import json
import re
import subprocess
import sys
import tomllib
from dataclasses import replace
from pathlib import Path

import pytest

from hexhub.snippets import CATALOG, Target, render, setup_script
from tests.hexhub import hubs
from tests.hexhub.snippets.example_targets import (
    EVERYTHING,
    NO_UPSTREAM,
    PLAIN,
    PRIVATE,
    PUBLIC,
    SECRET,
    TARGETS,
)
from tests.programs import require
from tests.support import setup_page

ROOT = Path(__file__).resolve().parents[3]


def check(program, *arguments):
    require(program)
    result = subprocess.run([program, *arguments], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


def shell(files):
    for file in files:
        check("sh", "-n", file)


def dockerfile(files):
    for file in files:
        for line in file.read_text().replace("\\\n", "").splitlines():
            instruction, _, rest = line.partition(" ")
            assert instruction in ("RUN", "ADD", "ENV")
            check("sh", "-nc", re.sub(r"^--(mount|chmod)=\S+", "", rest))


def nix(files):
    for file in files:
        check("sh", "-nc", setup_page.nix_hook(file.read_text()))


def erlang(files):
    code = "[{ok, [_ | _]} = file:consult(F) || F <- init:get_plain_arguments()], halt()."
    check("erl", "-noshell", "-env", "ERL_CRASH_DUMP_SECONDS", "0", "-eval", code, "-extra", *files)


def elixir(files):
    """Each snippet is an element of a list, except the selector, which must also be formatted."""
    selectors = [file for file in files if file.name.startswith("mix-selector")]
    code = 'for file <- System.argv(), do: Code.eval_string("[#{File.read!(file)}]")'
    check("elixir", "-e", code, "--", *(file for file in files if file not in selectors))
    assert selectors
    check("mix", "format", "--check-formatted", *selectors)


def rebar3_script(files):
    evaluate = "{ok, []} = file:script(F, [{'CONFIG', []}, {'SCRIPT', F}])"
    code = f"[{evaluate} || F <- init:get_plain_arguments()], halt()."
    check("erl", "-noshell", "-env", "ERL_CRASH_DUMP_SECONDS", "0", "-eval", code, "-extra", *files)


def schema(name):
    command = (sys.executable, "-m", "check_jsonschema", "--builtin-schema", f"vendor.{name}")
    return lambda files: check(*command, *files)


def forgejo(files):
    """GitHub's syntax, apart from one key and the runner's label."""
    check("actionlint", "-ignore", 'key "enable-openid-connect"|label "docker"', *files)


VALIDATORS = {
    r"^$": shell,
    r"Dockerfile": dockerfile,
    r"\.nix$": nix,
    r"\.config$": erlang,
    r"mix\.exs": elixir,
    r"config\.script": rebar3_script,
    r"gleam\.toml": lambda files: [tomllib.loads(file.read_text()) for file in files],
    r"mcp\.json": lambda files: [json.loads(file.read_text()) for file in files],
    r"github/workflows": lambda files: check("actionlint", *files),
    r"forgejo/workflows": forgejo,
    r"gitlab-ci": schema("gitlab-ci"),
    r"config\.js$": lambda files: [check("node", "--check", file) for file in files],
    r"dependabot": schema("dependabot"),
    r"renovate": schema("renovate"),
}


def test_every_snippet_has_one_validator():
    for name, snippet in CATALOG.items():
        assert sum(bool(re.search(each, snippet.file)) for each in VALIDATORS) == 1, name


@pytest.mark.release
@pytest.mark.parametrize("pattern", VALIDATORS)
def test_snippets_are_valid(pattern, tmp_path):
    for name, snippet in CATALOG.items():
        if re.search(pattern, snippet.file):
            for number, target in enumerate(TARGETS):
                file = tmp_path / f"{name}-{number}{Path(snippet.file).suffix}"
                file.write_text(render(name, target) + "\n")
    files = sorted(tmp_path.iterdir())
    assert files
    VALIDATORS[pattern](files)


@pytest.mark.parametrize("target", TARGETS)
def test_no_project_file_contains_a_key_or_its_placeholder(target):
    for name, snippet in CATALOG.items():
        if snippet.in_project:
            assert not re.search(rf"{SECRET}|\bKEY\b|repo_key => <<", render(name, target)), name


@pytest.mark.parametrize("target", TARGETS)
def test_a_snippet_changes_one_release_in_the_selected_repository(target):
    for name in CATALOG:
        text = render(name, target)
        actions = re.findall(r".*(?: hex[. ](?:publish|retire)|/publish\?).*", text)
        assert len(actions) <= 1, name
        for action in actions:
            assert ("acme" in action) is target.private, name
            assert f"{target.url}/api" in text or "hub.example.com/env.sh" in text, name


@pytest.mark.parametrize("target", TARGETS)
def test_no_snippet_stores_a_credential_that_hex_would_send_to_hexpm(target):
    """Only the setup script does that, in one write with the hub's URLs."""
    for name in CATALOG:
        assert not re.search(r"set hexpm|hex\.(organization|user) auth", render(name, target)), name


def test_an_organization_with_the_name_of_a_command_does_not_run_it():
    commands = re.findall(r'(?m)^command\(\["(\w+)"', setup_script.render(PRIVATE.url, ""))
    assert "undo" in commands
    for name in commands:
        assert f"hexhub-setup setup {name}" in render("profile", replace(PRIVATE, repository=name))


def test_mix_keeps_hexpm_if_the_hub_has_only_private_packages_to_offer():
    for place in ("laptop", "docker", "ci", "undo"):
        assert not re.search("hexpm|api_url|deauth|MIRROR", render(f"mix-{place}", NO_UPSTREAM))


@pytest.mark.parametrize(
    "name", ["mix-laptop", "mix-docker", "mix-ci", "mix-nix", "github-fetch", "gitlab-trusted"]
)
def test_the_plain_setup_runs_no_script_and_uses_only_an_open_mirror(name):
    text = render(name, PLAIN)
    assert "hex.repo add acme" in text
    mirror = f"mirror_url {PLAIN.url}"
    merged = f"hex.repo add hexpm {PLAIN.url}/repo --fetch-public-key {PLAIN.fingerprint}"
    assert (mirror in text, merged in text) == (name == "mix-laptop", name != "mix-laptop")
    assert not re.search("add hexpm .*--auth-key", text)
    only_mirror = render(name, replace(PRIVATE, anonymous_read=False).with_plain_setup())
    assert (mirror in only_mirror, merged in only_mirror) == (True, False)
    assert "hexhub-setup" not in text
    # Only a laptop runs the commands in an arbitrary directory, which may have a selector.
    assert ("HUB_PROFILE" in text) == (name == "mix-laptop")
    for setting in ("has_upstream", "anonymous_mirror"):
        assert not re.search(
            "mirror_url|HEX_CDN|add hexpm", render(name, replace(PLAIN, **{setting: False}))
        )


def test_a_publishing_job_adds_only_the_repositories_that_its_key_reads():
    for name in ("github-publish", "github-trusted", "gitlab-trusted", "forgejo-trusted"):
        assert "hexhub-setup acme --machine" in render(name, EVERYTHING)
        plain = render(name, replace(EVERYTHING, has_upstream=False))
        assert re.findall(r"repo add (\w+)", plain) == ["acme", "oban"]


def test_hex_mirror_is_set_only_for_installing_builds():
    """rebar3 3.28 would apply it to every repository, and stop verifying signatures."""
    pages = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]
    texts = [page.read_text() for page in pages] + [render(name, PUBLIC) for name in CATALOG]
    for text in texts:
        assert not re.findall(r"HEX_\w*MIRROR\w*(?:: |=(?!\S+ mix local\.)).*", text)


def test_forgejo_installs_node_before_the_first_action():
    workflow = render("forgejo-trusted", PRIVATE)
    assert workflow.index("nodejs") < workflow.index("uses:")


def test_templates_do_not_define_client_commands():
    for file in (ROOT / "hexhub").glob("**/templates/**/*.*"):
        assert not re.search(r"HEX_API_URL[=:]|hex\.repo (add|set)|repo_key", file.read_text()), (
            file
        )


def test_copyable_commands_come_from_the_catalog():
    for file in (ROOT / "hexhub").glob("**/templates/**/*.html"):
        assert not re.search(r'copyable\("(curl|mix|rebar3|hexhub|helm) ', file.read_text()), file


@pytest.mark.parametrize("anonymous_read", ["true", "false"])
@pytest.mark.release
async def test_the_api_examples_succeed(tmp_path, anonymous_read):
    require("curl")
    async with hubs.running(tmp_path, anonymous_read=anonymous_read) as hub:
        key = (await hub.user("mara")).authorization
        target = Target(hub.url, "hexpm", anonymous_read=anonymous_read == "true")
        for name in ("api-search", "api-user"):
            command = render(name, target).replace("KEY", key) + " --fail --noproxy '*'"
            # `failglob` rejects an unquoted `?`, as zsh does.
            await asyncio.to_thread(check, "bash", "-O", "failglob", "-c", command)


def test_the_manual_shows_the_current_snippets():
    marked = re.compile(r"<!-- snippet: (\S+) (\S+) -->\n```\w+\n(.*?)\n```", re.DOTALL)
    manual = "".join(page.read_text() for page in (ROOT / "docs").rglob("*.md"))
    blocks = marked.findall(manual)
    assert len(blocks) == manual.count("<!-- snippet:") > 10
    for name, repository, text in blocks:
        assert text == render(name, Target(PRIVATE.url, repository)), name


def test_the_publish_command_allows_http_only_for_a_hub_without_tls():
    assert "--hub-allow-http" not in render("gleam-publish", PRIVATE)
    unencrypted = replace(PRIVATE, url="http://hub.example.com")
    assert "--hub-allow-http" in render("gleam-publish", unencrypted)
