"""Commands that users copy work in bash, and in interactive zsh, the default shell of macOS."""

from __future__ import annotations

import re
from textwrap import dedent

import pytest

from hexhub import snippets
from tests.hexhub.cli.declared import EXAMPLE_ARGUMENTS, examples_for
from tests.hexhub.cli.documentation.printed_commands import COMMAND, ROOT, texts
from tests.hexhub.snippets.example_targets import TARGETS
from tests.support.shell_hazards import find_hazards

pytestmark = [pytest.mark.subject("tooling"), pytest.mark.extended]

PROGRAMS = "curl|docker|escript|export|git|gleam|helm|hexhub|kubectl|mix|pipx?|rebar3|systemctl|uv"
INLINE_COMMAND = re.compile(rf"(?:`|<code>)((?:\w+=\S+ )*(?:{PROGRAMS}) [^`\n]+?)(?:`|</code>)")
OPTIONAL_ARGUMENT = re.compile(r"(?: \[[-{A-Z]|\[:)[^\]]*\]")
MATCHING_GLOB = re.compile(r"\./hexhub-\*\.whl|/etc/hexhub/\*")
"""zsh refuses only a pattern that matches no file."""


def manual_blocks():
    for page in (*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")):
        text = page.read_text("utf-8")
        for block in re.findall(r"^ *```(?:sh|console)\n(.*?)^ *```", text, re.M | re.S):
            yield page.name, MATCHING_GLOB.sub("FILE", dedent(block))


def web_ui_blocks():
    """`test_catalog.py` checks that the web UI takes its blocks from the catalog."""
    for name, snippet in snippets.CATALOG.items():
        if not snippet.file:
            yield from ((name, snippets.render(name, target)) for target in TARGETS)


def help_examples():
    for command in EXAMPLE_ARGUMENTS:
        yield from ((command, example) for example in examples_for(command))


def commands_in_messages_and_prose():
    for source, text in texts():
        suggestions = [f"hexhub {arguments}" for arguments in COMMAND.findall(text)]
        for command in (*suggestions, *INLINE_COMMAND.findall(text)):
            yield source, OPTIONAL_ARGUMENT.sub("", command)


@pytest.mark.parametrize(
    "collect", [manual_blocks, web_ui_blocks, help_examples, commands_in_messages_and_prose]
)
def test_commands_can_be_pasted(collect):
    scripts = sorted(set(collect()))
    assert len(scripts) > 50
    failures = [
        f"{source}: {', '.join(hazards)}\n{script}"
        for source, script in scripts
        if (hazards := find_hazards(script))
    ]
    assert not failures, "\n".join(failures)


@pytest.mark.parametrize(
    ("hazard", "unsafe", "safe"),
    [
        ("comment", "ls # all", "ls '# all' a#b"),
        ("comment", "cat <<'END'\nit's\nEND\n# a", "cat <<'END' > a\n# it's *\nEND"),
        ("glob", "curl http://hub/a?b", 'curl "http://hub/a?b"; echo $?'),
        ("glob", "pip install hexhub[s3]", "[ -f a ] && pip install 'hexhub[s3]'"),
        ("glob", 'echo "$(ls a*)"', 'echo "$(ls "a*")"'),
        ("glob", "case $a in b) ls * ;; esac", "case $a in b*) ls ;; *c) ls ;; esac"),
        ("equals expansion", "[ a == b ]", "[ a = b ]"),
        ("history expansion", "echo \"'a!b'\"", "test ! 'a!b' != c"),
        ("word splitting", "flags='-l -a'; ls $flags", "name='a b'; ls \"$name\""),
        ("word splitting", "for a in $NODES; do :; done", "for a in $(ls); do :; done"),
        ("word splitting", 'curl ${a:+-T "$a"}', 'curl ${a:+-T"$a"}'),
        ("reserved variable", "status=$(ls)", "helm --set path=a"),
        ("reserved variable", "for path in a; do :; done", "for file in a; do :; done"),
        ("modifier or subscript", 'echo "$IMAGE:latest"', 'echo "${IMAGE}:latest" $HOST:80'),
        ("modifier or subscript", "cat <<END\n$A:h\nEND", "cat <<'END'\n$A:h\nEND"),
        ("read option", "read -rsp Key: key", "read -rs key"),
        ("escape in echo", r"echo 'a\nb'", r"printf 'a\nb'"),
    ],
)
def test_hazards_are_detected(hazard, unsafe, safe):
    assert find_hazards(unsafe) == [hazard]
    assert find_hazards(safe) == []
