"""Find the reference entry of a setting or command that a query names exactly."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from hexhub.services.search.sources import Item

SETTINGS_PAGE = "reference/configuration"
COMMANDS_PAGE = "reference/cli"
PROGRAM = "hexhub"
SETTING_PREFIX = "hexhub_"
COMMAND_WORDS_MAX = 3

NAME = re.compile(r"[\w-]+")
ROW_END = re.compile(r" (?:Applied by|restart|reload)(?: (?=[A-Z][A-Z0-9_]{3})|$)")
"""The last cell of a row in the generated settings tables."""
ROW_NAMES = re.compile(r"[A-Z][A-Z0-9_]{3,60}(?:, [A-Z][A-Z0-9_]{3,60}){0,4}")


@dataclass(frozen=True, slots=True)
class Definition:
    """`section` is a position in the index's sections."""

    section: int
    excerpt: tuple[str, ...] = ()


class Definitions:
    def __init__(self, sections: Sequence[tuple[str, Item]]) -> None:
        self._commands: dict[tuple[str, ...], Definition] = {}
        self._settings: dict[str, Definition] = {}
        for number, (page, section) in enumerate(sections):
            if page == COMMANDS_PAGE and section.title.islower():
                self._commands[tuple(section.title.split())] = Definition(number)
            elif page == SETTINGS_PAGE:
                for row in ROW_END.split(section.text)[1:]:
                    self._add_setting(number, row)

    def _add_setting(self, section: int, row: str) -> None:
        if names := ROW_NAMES.match(row):
            definition = Definition(section, ("", names[0], row[names.end() :]))
            for name in names[0].split(", "):
                self._settings[name.lower().removeprefix(SETTING_PREFIX)] = definition

    def find(self, text: str) -> Definition | None:
        names = NAME.findall(text)
        return self._find_command([name.lower() for name in names]) or self._find_setting(names)

    def is_command(self, text: str) -> bool:
        """Whether the text starts with a subcommand, such as `cluster join`."""
        return tuple(text.split()[:2]) in self._commands

    def _find_command(self, words: list[str]) -> Definition | None:
        if words[:1] != [PROGRAM]:
            # Without the program's name, a single word such as `backup` is a topic.
            return self._commands.get(tuple(words)) if len(words) > 1 else None
        prefixes = (tuple(words[1 : 1 + count]) for count in range(COMMAND_WORDS_MAX, 0, -1))
        return next(filter(None, map(self._commands.get, prefixes)), None)

    def _find_setting(self, names: list[str]) -> Definition | None:
        # In lowercase, `port` and `offline` are ordinary words.
        keys = (name.lower() for name in names if name.isupper() or "_" in name)
        found = (self._settings.get(key.removeprefix(SETTING_PREFIX)) for key in keys)
        return next(filter(None, found), None)
