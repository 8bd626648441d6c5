"""With a hub selected, every command uses that hub, needs none, or refuses to run."""

import json
import re
import shlex
import tarfile
from pathlib import Path

import click
import pytest

from hexhub import cli
from hexhub.cli.common import local_node
from hexhub.cli.framework import node
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.mirroring import bundle
from tests.hexhub.cli import declared
from tests.hexhub.cli.command_tree import ALL
from tests.hexhub.cli.declared import EXAMPLE_ARGUMENTS

PAGE = Path(__file__).resolve().parents[4] / "docs/reference/remote-administration.md"
ARGUMENTS = {
    "advisory add": "acme/core --version 1.0.0 --severity low --summary Leak",
    "advisory import": "advisory.json",
    "audit verify": "input.json",
    "backup extract": "input.json recovered",
    "backup create": "hub.tar.gz --without-secrets",
    "import phoenix": "export.tar --user mara",
    "import static": ". --user mara --repository hexpm",
    "mirror add": "--lock mix.lock",
    "mirror import": "export.tar",
    "package export": "hosted",
    "rules test": "--lock mix.lock",
    "vendor add": "oban https://vendor.example --org acme --fingerprint SHA256:x",
    "vendor set": "oban --org acme",
}
"""Arguments for the commands that validate a file before their first request."""
USE_EXAMPLE = {
    "key create",
    "key grant",
    "key list",
    "key revoke",
    "mirror evict",
    "org delete",
    "package remove",
    "package scan",
    "publisher add",
    "quota set",
    "sso map",
}
"""Commands that need more than their required parameters."""
# `import hub` reads its source first. test_import_hub.py runs it over HTTP without settings.
REMOTE = sorted(set(filter(declared.uses_operator_routes, ALL)) - {"import hub"})


def write_inputs():
    Path("input.json").write_text("{}")
    affected = [{"package": {"ecosystem": "Hex", "name": "plug"}, "versions": ["1.0.0"]}]
    advisory = {"id": "GHSA-1", "modified": "2026-01-01T00:00:00Z", "affected": affected}
    Path("advisory.json").write_text(json.dumps(advisory))
    checksum = "a" * 64
    entry = f':hex, :plug, "1.0.0", "{checksum}", [:mix], [], "hexpm", "{checksum}"'
    Path("mix.lock").write_text('%{"plug": {' + entry + "}}")
    Path("tarballs").mkdir()
    Path("tarballs/plug-1.0.0.tar").write_text("tarball")
    files = [{"path": "names", "fetched_at": "2026-01-01T00:00:00Z"}]
    Path("manifest.json").write_text(json.dumps({"format": 1, "files": files}))
    with tarfile.open("export.tar", "w") as archive:
        for name in {"manifest.json", bundle.MANIFEST, bundle.FILES + "names"}:
            archive.add("manifest.json", name)


def arguments_for(path, url):
    if path in ARGUMENTS:
        return ARGUMENTS[path].split()
    if path in USE_EXAMPLE:
        return shlex.split(EXAMPLE_ARGUMENTS[path][0])
    words = []
    for parameter in ALL[path].params:
        if "--yes" in parameter.opts:
            words.append("--yes")
        elif parameter.required:
            words += parameter.opts[:1] if isinstance(parameter, click.Option) else []
            if isinstance(parameter.type, click.Choice):
                words.append(parameter.type.choices[0])
            elif isinstance(parameter.type, click.Path | click.File):
                words.append("input.json")
            else:
                words.append(url if parameter.name in ("url", "source") else "acme/core")
    return words


@pytest.fixture
def isolated(mock, tmp_path, monkeypatch):
    """Fail the test if a command loads settings, looks for a node or creates its directories."""
    monkeypatch.chdir(tmp_path)
    write_inputs()
    monkeypatch.setattr(
        local_node, "load", lambda *_, **__: pytest.fail("loaded the local settings")
    )
    monkeypatch.setattr(
        local_node.nodes, "nodes", lambda *_: pytest.fail("looked for a local node")
    )
    mock.environ |= {"DATA_DIR": str(tmp_path / "data"), "XDG_CACHE_HOME": str(tmp_path / "cache")}
    yield mock.reply(403, {"message": "denied by the hub"})
    assert not Path("data").exists()
    assert not Path("home").exists()


@pytest.mark.extended
@pytest.mark.parametrize("path", REMOTE)
def test_remote_command_uses_the_hub_and_reports_its_refusal(isolated, path):
    output = isolated.run(*path.split(), *arguments_for(path, isolated.url))
    assert isolated.requests, f"declare the command's target, or list it in ARGUMENTS: {output}"
    assert output.code == (6 if path == "health" else 4), output


@pytest.mark.parametrize("path", sorted(declared.LOCAL_ONLY))
def test_local_command_refuses_a_hub(isolated, path):
    words = [*path.split(), *arguments_for(path, isolated.url)]
    variants = [["--hub", isolated.url, *words], [*words, "--hub", isolated.url]]
    for arguments in variants if path == "serve" else [*variants, words]:
        output = isolated.run(*arguments)
        assert (output.code, output.out, isolated.requests) == (2, "", [])
        assert f"`hexhub {path}` {declared.LOCAL_ONLY[path]}" in output.err


@pytest.mark.extended
@pytest.mark.parametrize("path", sorted(declared.STANDALONE))
def test_standalone_command_ignores_the_hub(isolated, path):
    words = [*path.split(), *arguments_for(path, isolated.url)]
    output = isolated.run(*words)
    assert output == isolated.run(*words, HEXHUB_HUB="")
    assert output.code != 2
    assert not isolated.requests


@pytest.mark.parametrize(("permission", "code"), [("admin", 10), ("admin:read", 4)])
def test_import_skips_a_forbidden_file_but_stops_without_access(isolated, permission, code):
    denied = isolated.responses.pop()
    isolated.reply(200, []).reply(200, {"allowed": True})
    isolated.reply(200, {"releases": {}}).reply(*denied)
    isolated.reply(200, {"permission": permission}).reply(200, {"releases": {}})
    assert (
        isolated.run("import", "static", ".", "--user", "mara", "--repository=hexpm").code == code
    )


def test_manual_lists_the_commands_that_do_not_use_the_hub():
    section = PAGE.read_text().partition("## Command availability")[2].partition("\n## ")[0]
    assert {*declared.LOCAL_ONLY, *declared.STANDALONE} <= set(re.findall("`(.+?)`", section))


def test_settings_are_never_loaded_with_a_hub():
    with pytest.raises(node.Failed, match="without --hub"):
        node.Options(None, None, hub="http://localhost").read_config()


def test_serve_and_an_empty_option_ignore_the_variable(mock, tmp_path):
    mock.environ |= {"DATA_DIR": str(tmp_path / "data"), "HEXHUB_HUB_ALLOW_HTTP": "1"}
    assert "a new hub would be created" in mock.run("serve", "--dry-run").out
    assert f"cannot reach a node in {tmp_path}" in mock.run("user", "list", "--hub=").err
    assert not mock.requests


def test_data_directory_and_hub_conflict(mock, tmp_path):
    output = mock.run("user", "list", "--data-dir", str(tmp_path))
    assert (output.code, mock.requests) == (2, [])


def test_prompt_names_the_hub(mock):
    output = mock.reply(200, []).run("user", "delete", "mara", stdin="n\n")
    assert (output.code, [each.method for each in mock.requests]) == (1, ["GET"])
    assert f"[{mock.url}] Delete " in output.err


def test_only_local_commands_prompt_without_the_hub():
    sources = Path(cli.__file__).parent.rglob("*.py")
    prompting = {path.name for path in sources if "click.confirm(" in path.read_text()}
    assert prompting == {"deleting.py", "secret.py", "service_rotation.py"}, "use deleting.confirm"


@pytest.mark.parametrize(
    "expected",
    [
        "run `hexhub {}user resume mara`, or hexhub {}doctor",
        "the node's key: hexhub {}key revoke 'hexhub user list' --org hexhub",
        "run `hexhub cluster init` or hexhub login URL in /opt/hexhub user files",
    ],
)
def test_suggested_commands_repeat_the_hub_options(expected):
    options = node.Options(None, None, hub="localhost", hub_ca_file="my ca.pem")
    with click.Context(cli.hexhub, obj=options):
        actual = with_hub(expected.replace("{}", ""))
    assert actual == expected.replace("{}", "--hub https://localhost --hub-ca-file 'my ca.pem' ")


def test_doctor_fails_when_a_check_cannot_run(mock):
    mock.reply(200, {"node": "hub1"}).reply(200, {}).reply(403, {"message": "denied"})
    output = mock.run("doctor", "--json")
    levels = {each["check"]: each["level"] for each in json.loads(output.out)["findings"]}
    assert (output.code, levels["administrators"], levels["machine"]) == (1, "bad", "note")


def test_check_sends_the_hub_key_only_to_the_selected_hub(isolated, start_mock):
    other = start_mock().reply(403, {})
    isolated.run("check", "input.json")
    isolated.run("check", "input.json", HEX_API_URL=other.url)
    isolated.run(
        "--hub", isolated.url, "check", "input.json", HEX_API_URL=other.url, HEX_API_KEY="hex"
    )
    assert [each.headers["Authorization"] for each in isolated.requests] == ["s3cret", "hex"]
    assert [each.headers["Authorization"] for each in other.requests] == [None]
