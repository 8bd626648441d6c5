"""Parses the names that users type, and describes what they matched."""

from __future__ import annotations

import difflib
import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field

from hexhub.errors import Invalid
from hexhub.formats.packages.version import sort_key

SUGGESTIONS_MAX = 5
MATCHED_MAX = 100
_COMPARED_LENGTH_MAX = 128
_SIMILAR = 0.75
_SUFFIX = re.compile(r"-[0-9]{1,9}$")
_QUALIFIED = re.compile(r"([-.\w]{1,100})/([^/]+)", re.ASCII)


@dataclass(slots=True)
class Match:
    """The effect of a typed name. The field names are JSON keys."""

    matched: list[str] = field(default_factory=list)
    suggestions: list[str] = field(default_factory=list)
    """The likely targets that the name did not match."""
    warnings: list[str] = field(default_factory=list)

    def warn(self, problem: str, suggestions: Sequence[object] = ()) -> None:
        """Add a warning that names the likely targets."""
        self.suggestions += map(str, suggestions)
        self.warnings.append(with_suggestions(f"{problem}.", suggestions))


def split_package(text: str, repository: str | None, field: str = "name") -> tuple[str | None, str]:
    """Parse `NAME` or `REPOSITORY/NAME`. Raises Invalid if it contradicts `repository`."""
    if (found := _QUALIFIED.fullmatch(text)) is None:
        return repository, text
    if repository and repository != found[1]:
        raise Invalid(
            {field: f"names {found[1]}, but the repository is {repository[:100]}: omit one"}
        )
    return found[1], found[2]


def similar(typed: str, known: Iterable[str]) -> list[str]:
    """Return the known names that differ in case or by a few characters, the closest first."""
    folded = {name.lower()[:_COMPARED_LENGTH_MAX]: name for name in known if name != typed}
    word = typed.lower()[:_COMPARED_LENGTH_MAX]
    return [
        folded[each] for each in difflib.get_close_matches(word, folded, SUGGESTIONS_MAX, _SIMILAR)
    ]


def suggest_versions(typed: str, known: Collection[str]) -> list[str]:
    """Return the versions that `1.4`, `1.4.x` or a misspelled version may have been meant for."""
    prefix = typed.lower().lstrip("v= ").rstrip(".x*") + "."
    completions = (each for each in known if f"{each}.".lower().startswith(prefix))
    return sorted(completions, key=sort_key, reverse=True)[:SUGGESTIONS_MAX] or similar(
        typed, known
    )


def namesakes(name: str, known: Iterable[str]) -> list[str]:
    """Return the other names that differ only in case, or in the suffix of a duplicate."""
    own = _stems(name)
    return sorted({each for each in known if each != name and own & _stems(each)})


def _stems(name: str) -> set[str]:
    folded = name.strip().lower()
    return {folded, _SUFFIX.sub("", folded)}


def suggest_keys(typed: str, known: Collection[str]) -> list[str]:
    """Return the key names that a name may have been meant for."""
    return namesakes(typed, known)[:SUGGESTIONS_MAX] or similar(typed, known)


def with_suggestions(message: str, suggestions: Sequence[object]) -> str:
    """Append a question that names the suggestions, if there are any."""
    if not suggestions:
        return message
    return f"{message.rstrip('.')}. Did you mean {' or '.join(map(str, suggestions))}?"


def abbreviate(names: Sequence[str], shown: int = SUGGESTIONS_MAX) -> str:
    """List the first few names, and count the others."""
    more = len(names) - shown
    return ", ".join(names[:shown]) + (f" and {more} more" if more > 0 else "")
