"""Grouped help, examples, aliases and the generated CLI reference."""

import re
import shlex
from itertools import takewhile
from pathlib import Path

import click
import pytest

from hexhub.cli import hexhub
from hexhub.cli.framework.commands import EXIT_CODES, SECTIONS
from hexhub.cli.framework.groups import ALIASES, CommandGroup, help_paragraphs
from tests.hexhub.cli.commands import operated, run
from tests.hexhub.cli.declared import EXAMPLE_ARGUMENTS, examples_for
from tests.hexhub.packages import package

REFERENCE = Path(__file__).resolve().parents[4] / "docs/reference/cli.md"


def walk(command, path=""):
    yield path, command
    for name, subcommand in getattr(command, "commands", {}).items():
        if not subcommand.hidden:
            yield from walk(subcommand, f"{path} {name}".strip())


COMMANDS = dict(walk(hexhub))
GROUPS = {path: group for path, group in COMMANDS.items() if isinstance(group, click.Group)}


def help_text(path):
    return run(*path.split(), "--help", environ={}).out


def test_root_help_lists_each_command_in_one_section_on_one_line():
    assert sorted(name for names in SECTIONS.values() for name in names) == sorted(hexhub.commands)
    text = hexhub.get_help(click.Context(hexhub, terminal_width=78))
    for heading, names in {**SECTIONS, "Exit codes": map(str, EXIT_CODES)}.items():
        lines = text.partition(f"\n{heading}:\n")[2].partition("\n\n")[0].splitlines()
        assert [line.split()[0] for line in lines] == list(names)


def test_no_summary_is_truncated():
    for path, group in GROUPS.items():
        assert isinstance(group, CommandGroup), path
        text = "".join(help_text(path).split())
        for name, command in group.commands.items():
            assert (name + help_paragraphs(command)[0].replace(" ", "") in text) != command.hidden


def test_every_option_has_help():
    for path, command in COMMANDS.items():
        for option in command.params:
            if isinstance(option, click.Option) and not option.hidden:
                assert option.help, (path, option.opts)


def test_commands_with_a_required_option_or_several_arguments_have_an_example():
    for path, command in COMMANDS.items():
        required = [parameter for parameter in command.params if parameter.required]
        if len(required) > 1 or any(isinstance(each, click.Option) for each in required):
            assert examples_for(path), path


def test_examples_parse_and_appear_unwrapped_in_help(monkeypatch):
    for file_type in (click.Path, click.File):  # the example files do not exist
        monkeypatch.setattr(file_type, "convert", lambda self, value, *_: value)
    for path, examples in EXAMPLE_ARGUMENTS.items():
        for arguments in examples:
            words = takewhile(lambda w: w not in ("<", ">", ">>", "|"), shlex.split(arguments))
            assert f"  hexhub {path} {arguments}\n" in help_text(path)
            # Only now: looking a command up for its help adds the global options to it.
            COMMANDS[path].make_context(path, list(words))


async def test_examples_run_against_a_hub(tmp_path, transport):
    paths = (
        "user create, org create, org invitation send, org invitation withdraw, org member add, "
        "org member role, org publishing, key create, key grant, key list, key revoke, "
        "client create, issuer add, publisher add, network block, network unlimit, notice set, "
        "package reserve, package release, quota set, retention set, rules advisory, rules allow, "
        "rules cooldown, rules deny, rules remove, rules license deny, sso map, sso remove, "
        "org member remove, org delete"
    )
    async with operated(tmp_path, transport) as node:
        nora = await node.hub.user("nora")
        for path in paths.split(", "):
            if path == "org publishing":  # a later example names this package
                assert (await nora.publish(package("core"), repository="acme")).status == 201
            for line in examples_for(path):
                output = await node(*shlex.split(line)[1:])
                assert output.code == 0, (line, output.err)


@pytest.mark.parametrize(("alias", "name"), ALIASES.items())
def test_alias_resolves_without_shadowing_a_command(alias, name):
    groups = [group for group in GROUPS.values() if name in group.commands]
    assert groups
    for group in groups:
        expected = group.commands[alias if alias in group.commands else name]
        assert group.get_command(click.Context(group), alias) is expected


async def test_aliases_accept_global_options_and_still_ask_for_confirmation(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        where = ("--data-dir", str(node.data_dir)) if transport == "socket" else ()
        listed = await node("hook", "ls", "--json", *where, DATA_DIR=str(tmp_path / "other"))
        assert (listed.code, listed.out) == (0, "[]\n")
        assert (await node("user", "add", "mara", "--email", "mara@example.org")).code == 0
        assert (await node("user", "remove", "mara", stdin="n\n")).code == 1
        assert "mara" in (await node("user", "ls")).out
        assert (await node("ls")).code == 2


def test_reference_is_current():
    page = run("man", "--markdown", environ={}).out
    assert REFERENCE.read_text("utf-8") == page, (
        "run: hexhub man --markdown > docs/reference/cli.md"
    )
    assert set(re.findall(r"^###+ (.+)", page, re.M)) == set(COMMANDS) - {""}
    assert [int(code) for code in re.findall(r"^\| (\d+) \|", page, re.M)] == list(EXIT_CODES)
