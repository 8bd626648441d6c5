"""Finds shell syntax that fails, or changes its meaning, when pasted into bash or zsh."""

from __future__ import annotations

import re

HERE_DOCUMENT = re.compile(r"<<-? ?(['\"]?)(\w+)\1([^\n]*)\n(.*?)^\s*\2$", re.M | re.S)
TOKEN = re.compile(r"\\.|\$[('?#!*]|.", re.S)
MASK = "_"
CASE_PATTERN = re.compile(r"(\bcase \S+ in|;;)\s+(?!esac\b)[^()\n]*\)")
"""No shell expands these to file names."""
COMMAND_START = r"(?:^|[;&|(]|\b(?:do|then) ) *"
RESERVED = "path|cdpath|fpath|manpath|status|argv|options|commands|history|prompt|USERNAME|UID|GID"

UNQUOTED_HAZARDS = {
    "comment": r"(?:^|\s)#",
    "glob": r"(?<!\$)[*?]|\[(?!\[? )",
    "equals expansion": r"(?:^|\s)=[^\s~]",
    "reserved variable": rf"(?:{COMMAND_START}|\b(?:export|local) (?:\S+ )*)(?:{RESERVED})="
    rf"|\b(?:for|read(?: -\w+)*) (?:{RESERVED})\b",
    "read option": r"\bread(?: -\w+)* -\w*[pan]",
    "word splitting": rf"\bfor \w+ in \$[{{\w]|{COMMAND_START}\$\w+ |\$\{{\w+:?[-+][^}}]* ",
}
EXPANSION_HAZARDS = {
    "history expansion": r"(?<!\$)![^\s=(]",
    "modifier or subscript": r"\$\w+(?::[A-Za-z&]|\[)",
}


def find_hazards(script: str) -> list[str]:
    """Return the names of the hazards in a script."""
    commands = HERE_DOCUMENT.sub(_here_document_as_argument, script)
    unquoted, expanded = _mask_quoted_text(commands)
    unquoted = CASE_PATTERN.sub(r"\1;", unquoted)
    hazards = [name for name, rule in UNQUOTED_HAZARDS.items() if re.search(rule, unquoted, re.M)]
    hazards += [name for name, rule in EXPANSION_HAZARDS.items() if re.search(rule, expanded)]
    word_lists = re.findall(r"\b(\w+)=['\"](?!\$\()[^'\"\n]* ", commands)
    if any(re.search(rf"\$\{{?{name}\b", unquoted) for name in word_lists):
        hazards.append("word splitting")
    if re.search(r"\becho [^|;&\n]*\\[a-z]", commands):
        hazards.append("escape in echo")
    return hazards


def _here_document_as_argument(match: re.Match[str]) -> str:
    """A body is literal after a quoted delimiter, and otherwise expands like a quoted string."""
    quote, _, rest_of_line, body = match.groups()
    content = "" if quote else body.replace('"', MASK)
    return f'"{content}"{rest_of_line}'


def _mask_quoted_text(script: str) -> tuple[str, str]:
    """Return the script without any quoted text, and with only its double-quoted text retained."""
    unquoted, expanded = "", ""
    closers = [""]
    for token in TOKEN.findall(script):
        closer = closers[-1]
        is_literal = closer == "'" or token.startswith("\\")
        expanded += MASK if is_literal else token
        unquoted += MASK if is_literal or closer == '"' else token
        if closer == "'":
            if token.endswith("'"):
                closers.pop()
        elif token == closer:
            closers.pop()
        elif token == "$(" or (token == "(" and closer != '"'):
            closers.append(")")
        elif token in ("'", "$'", '"') and closer != '"':
            closers.append(token[-1])
    return unquoted, expanded
