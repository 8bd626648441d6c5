"""Finds the warnings in the commands' output and in the nodes' logs."""

import json
import re

from tests.support.node import ROOT

IN_OUTPUT = re.compile(r"(?i:\bwarn(ing)?\b)|^(note|BAD) ")
"""The second form is a finding of `doctor`."""

EXPECTED = {
    "^note  mail: email is not configured": "The team shares its invitation links by hand.",
    "^note  trust store: .* compromised": "The test machine may have outdated CA certificates.",
    r"^note  node: took [\d.]+ s": "Other tests share the machine.",
}
"""The pattern of each warning that a correct journey may cause, with the reason."""


def find(hub):
    phrases = list(_phrases_of_the_setup())
    assert phrases
    found = [
        line
        for text in hub.printed
        for line in text.splitlines()
        if IN_OUTPUT.search(line) or any(each in line for each in phrases)
    ]
    for node in hub.cluster:
        found += filter(_is_logged_warning, node.log_text().splitlines())
    return [line for line in found if not any(re.search(each, line) for each in EXPECTED)]


def _phrases_of_the_setup():
    """The setup script's warnings have no prefix, so take their text from its source."""
    for file in (ROOT / "hexhub/snippets/setup_script").glob("*.erl"):
        yield from re.findall(r'\bwarn\(\s*"(?:~n)*([^"~]{12,})', file.read_text())


def _is_logged_warning(line):
    try:
        return json.loads(line)["level"] not in ("debug", "info")
    except ValueError:  # the greeting, or a line that is still being written
        return IN_OUTPUT.search(line) is not None
