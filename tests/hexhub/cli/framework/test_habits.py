"""CLI conventions: help, confirmation prompts, suggestions and error messages."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from pathlib import Path
from unittest.mock import patch

import pytest
import pytest_asyncio

from hexhub import __version__, cli
from hexhub.runtime.local.nodes import RunningNode
from tests.hexhub.cli.commands import Node, Output, operated, run
from tests.hexhub.packages import package

UNKNOWN = "hexhub: name: unknown user nobody\n"
pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def node(tmp_path_factory: pytest.TempPathFactory, transport: str) -> AsyncIterator[Node]:
    async with operated(tmp_path_factory.mktemp("node"), transport) as opened:
        mara = await opened.hub.user("mara")
        await opened.hub.user("nora")
        assert (await opened("org", "create", "acme", "--admin", "mara")).code == 0
        assert (await opened("key", "create", "laptop", "--user", "mara")).code == 0
        for version in ("1.0.0", "1.1.0"):
            assert (await mara.publish(package("core", version), repository="acme")).status == 201
        yield opened


async def at_terminal(node: Node, typed: str, *arguments: str) -> Output:
    with patch("hexhub.cli.framework.deleting.at_terminal", return_value=True):
        return await node(*arguments, stdin=typed)


async def test_the_version_option_and_help_command_follow_cli_conventions() -> None:
    assert run("--version", environ={}).out == f"hexhub {__version__}\n"
    assert run("help", environ={}).out == run("--help", environ={}).out
    assert "hexhub user create [OPTIONS] NAME" in run("help", "user", "create", environ={}).out
    rejected = run("help", "user", "creat", environ={})
    assert rejected.code == 2
    assert "There is no command 'user creat'" in rejected.err


async def test_packages_are_listed_with_versions_owners_and_downloads(node: Node) -> None:
    (row,) = json.loads((await node("package", "list", "--json")).out)
    assert (row["repository"], row["name"]) == ("acme", "core")
    assert (row["versions"], row["owners"], row["downloads"]) == (["1.1.0", "1.0.0"], [], 0)
    assert (await node("package", "list", "acme")).out.splitlines()[1].split() == [
        "acme/core",
        "1.1.0",
        "1.0.0",
        "acme",
        "0",
    ]
    assert "Visibility:  private" in (await node("package", "show", "acme/core")).out
    assert (await node("key", "list")).out.splitlines()[1].endswith("user:mara")
    assert (await node("package", "list", "hexpm")).out == "no packages\n"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("key create ci --org nope", "there is no organization nope"),
        ("key create ci --user nobody", "there is no user nobody"),
        ("key revoke ci --user mara", "mara has no key ci"),
        ("org create other --admin nobody", "there is no user nobody"),
        ("org member add nope mara", "there is no organization nope"),
        ("org delete nope --dry-run", "there is no organization nope"),
        ("user disable nobody", "there is no user nobody"),
        ("package list nope", "there is no repository nope"),
        (
            "package remove nope/core --reason x",
            "there is no repository nope. Did you mean acme/core?",
        ),
        ("package remove acme/nothere --reason x", "there is no package acme/nothere"),
        (
            "package remove acme/core 9.0.0 --reason x",
            "acme/core has no version 9.0.0. Did you mean 1.0.0?",
        ),
        ("package move acme/nothere hexpm", "there is no package acme/nothere"),
        ("policy delete acme nope", "acme has no policy nope"),
        ("client remove nope", "there is no client nope"),
    ],
)
async def test_a_not_found_error_names_the_missing_resource(
    node: Node, command: str, words: str
) -> None:
    output = await node(*command.split())
    assert (output.code, output.err) == (3, f"hexhub: {words}\n")


async def test_member_commands_report_a_non_member_or_unknown_user(node: Node) -> None:
    for command in ("org member role acme nora write", "org member add acme nobody"):
        output = await node(*command.split())
        assert output.code == 5
        assert output.err in ("hexhub: nora is not a member of acme\n", UNKNOWN)


async def test_an_invalid_permission_or_name_error_lists_the_valid_forms(node: Node) -> None:
    output = await node("key", "create", "ci", "--user", "mara", "--permission", "write")
    assert output.code == 5
    assert "must be one of " in output.err
    assert "repositories, repository" in output.err
    output = await node("org", "create", "My-Team", "--admin", "mara")
    assert output.code == 5
    assert "use only lower-case letters, digits and `_`" in output.err


@pytest.mark.extended
@pytest.mark.parametrize(
    "command",
    [
        "user delete nora",
        "org delete acme --reason x",
        "package remove acme/core --reason x",
        "package remove acme/core 1.0.0 --reason x",
        "key revoke laptop --user mara",
    ],
)
async def test_destructive_commands_prompt_on_a_terminal_and_support_dry_run(
    node: Node, command: str
) -> None:
    said_no = await at_terminal(node, "n\n", *command.split())
    assert said_no.code == 1
    assert said_no.err.endswith("hexhub: nothing was deleted\n")
    looked = await node(*command.split(), "--dry-run")
    assert looked.code == 0
    assert looked.out.startswith("would ")
    assert "core" in (await node("package", "list")).out
    assert "laptop" in (await node("key", "list", "--user", "mara")).out
    assert "nora" in (await node("user", "list")).out


async def test_only_user_delete_needs_confirmation_without_a_terminal(
    tmp_path: Path, transport: str
) -> None:
    async with operated(tmp_path, transport) as node:
        await node("user", "create", "mara", "--email", "mara@example.org")
        await node("key", "create", "laptop", "--user", "mara")
        assert (await node("key", "revoke", "laptop", "--user", "mara")).code == 0
        # This one has always wanted an answer.
        assert (await node("user", "delete", "mara")).code != 0
        assert (await node("user", "delete", "mara", "--yes")).code == 0


async def test_the_route_list_is_cached_until_the_source_changes(tmp_path: Path) -> None:
    environ = {"XDG_CACHE_HOME": str(tmp_path)}
    first = run("routes", environ=environ).out
    assert "/repos/{repository}/packages/{name}" in first
    cached = tmp_path / "hexhub" / "routes.json"
    cached.write_text(cached.read_text().replace('"GET"', '"FROM_THE_FILE"'))
    assert "FROM_THE_FILE" in run("routes", environ=environ).out
    cached.write_text(cached.read_text().replace('"source": "', '"source": "of another version'))
    assert run("routes", environ=environ).out == first


@pytest.mark.parametrize("command", ["serve", "serve --dry-run", "config check"])
async def test_s3_storage_without_its_extra_reports_the_missing_extra(
    command: str, tmp_path: Path
) -> None:
    bucket = {"STORAGE_TYPE": "s3", "S3_BUCKET": "hub", "DATA_DIR": str(tmp_path)}
    with patch("hexhub.storage.s3.client.find_spec", return_value=None):
        output = run(*command.split(), environ=bucket)
    assert output.code == 1
    assert output.err.startswith(
        "hexhub: S3 requires the s3 extra, which is not installed: install"
    )
    assert len(output.err.splitlines()) == 1


@pytest.mark.parametrize(("typed", "meant"), cli.MEANT.items())
async def test_command_names_from_other_tools_get_a_suggestion(typed: str, meant: str) -> None:
    output = run(typed, environ={})
    assert output.code == 2
    assert f"Did you mean 'hexhub {meant}'?" in output.err
    assert run(*meant.split(), "--help", environ={}).code == 0


async def test_relative_paths_resolve_against_the_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.toml").write_text("port = 4321\n")
    shown = run(
        "--data-dir", "data/mine", "--config", "mine.toml", "config", "show", "--json", environ={}
    )
    values = json.loads(shown.out)
    assert str(tmp_path / "data/mine") in json.dumps(values)
    assert "4321" in json.dumps(values)


@pytest.mark.socket_only("tests the discovery of a local node")
async def test_health_uses_the_port_of_the_running_node(node: Node) -> None:
    """`serve --port` in one terminal, `health` in another."""
    there = RunningNode("hex_hub1", 1, "127.0.0.1", 9, "http://localhost:9", str(node.data_dir))
    with patch("hexhub.runtime.local.nodes.nodes", return_value=[there]):
        assert "127.0.0.1, port 9:" in (await node("health")).err
        assert "127.0.0.1, port 10:" in (await node("health", PORT="10")).err


async def test_deleting_the_last_organization_administrator_is_refused_with_a_reason(
    node: Node,
) -> None:
    refused = await node("user", "delete", "mara", "--yes")
    assert "mara is the last administrator of the organization acme" in refused.err
