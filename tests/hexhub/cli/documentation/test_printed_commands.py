"""Every `hexhub …` command in the manual, templates, messages and snippets is accepted by the CLI."""

from __future__ import annotations

import json
import re
import shlex

import click
import pytest

from hexhub import snippets
from hexhub.cli import hexhub
from hexhub.domain.accounts import grants
from hexhub.schema import Key
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.documentation.printed_commands import COMMAND, texts

pytestmark = pytest.mark.extended

NOT_COMMANDS = {"open brackets"}
PLACEHOLDER = re.compile(r"[A-Z_]+|…|\$.*|\[.*")


def usage_error(command, words):
    """Why the words are invalid, or None. Prose may omit arguments, so only names are checked."""
    context = click.Context(command, help_option_names=["-h", "--help"])
    options = {
        flag: option
        for option in command.get_params(context)
        for flag in (*option.opts, *option.secondary_opts)
    }
    words = list(words)
    while words:
        word = words.pop(0)
        if re.match(r"--?[a-z]", word):
            for flag in word.partition("=")[0].rstrip("]").split("|"):
                if flag not in options:
                    return f"no option {flag}"
            if not options[flag].is_flag and "=" not in word:
                del words[:1]
        elif isinstance(command, click.Group):
            if PLACEHOLDER.fullmatch(word):
                return None
            for name in word.split("|"):
                subcommand = command.get_command(context, name)
                error = usage_error(subcommand, words) if subcommand else f"no command {name}"
                if error:
                    return error
            return None
    return None


def test_printed_commands_and_their_options_exist():
    found = {(source, line) for source, text in texts() for line in COMMAND.findall(text)}
    errors = [
        f"{source}: hexhub {line}: {error}"
        for source, line in sorted(found)
        if line not in NOT_COMMANDS and (error := usage_error(hexhub, shlex.split(line)))
    ]
    assert not errors, "\n".join(errors)
    assert len(found) > 150


def test_commands_in_code_blocks_have_their_required_arguments():
    manual = "".join(text for source, text in texts() if source.endswith(".md"))
    blocks = "".join(re.findall(r"```sh\n(.*?)```", manual, re.DOTALL))
    lines = COMMAND.findall(re.sub(r"#.*", "", blocks))
    assert len(lines) > 50
    for line in lines:
        command, words = hexhub, shlex.split(line)
        while True:
            context = click.Context(command)
            values, words, _ = command.make_parser(context).parse_args(words)
            if not (words and isinstance(command, click.Group)):
                break
            command = command.get_command(context, words.pop(0))
        assert not words, line
        for parameter in command.params:
            if parameter.required and not parameter.envvar:
                assert isinstance(values.get(parameter.name), str | bool | list | tuple), line


@pytest.mark.parametrize("line", ["usr list", "user list|lst", "user list --all", "--json user"])
def test_invalid_commands_are_detected(line):
    (found,) = COMMAND.findall(f"Run `hexhub {line}`.".replace("|", "\\|"))
    assert usage_error(hexhub, shlex.split(found))


async def test_operator_snippets_run(tmp_path, monkeypatch, transport):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "passphrase.txt").write_text("correct horse battery\n")
    async with operated(tmp_path, transport) as node:
        target = snippets.Target(node.hub.url, "acme", node.hub.hub.keys.fingerprint)
        lines = [snippets.render(name, target) for name in snippets.CATALOG]
        await node.hub.organization("acme", await node.hub.user("mara"))
        for line in lines:
            if line.startswith("hexhub "):
                output = await node(*shlex.split(line)[1:], UPSTREAM_REPO_URL=target.url)
                assert output.code == 0, output.err
    assert (tmp_path / "hub.tar.gz").exists()
    assert (tmp_path / "data/upstream.pem").read_bytes() == node.hub.hub.keys.public_key_pem


async def test_the_suggested_command_revokes_a_key_with_any_name(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        await node.hub.organization("acme", await node.hub.user("mara"))
        for name in ("-x ci", "--help", "it's"):
            created = await node("key", "create", "--org", "acme", "--preset", "fetch", "--", name)
            assert created.code == 0, created.err
        with node.hub.hub.store.view() as view:
            keys = [key for key in view.scan(Key) if key.owner == "org:acme"]
        assert len(keys) == 3
        for key in keys:
            output = await node(*shlex.split(grants.from_key(key).command)[1:])
            assert output.code == 0, output.err
        assert json.loads((await node("key", "list", "--org", "acme", "--json")).out) == []
