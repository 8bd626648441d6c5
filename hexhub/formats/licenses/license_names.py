"""Recognizes licenses in free text by SPDX ID, full name or common spelling."""

from __future__ import annotations

import re
from functools import cache

from hexhub.formats.licenses import spdx

NAME_WORDS_MAX = 8

_OR_LATER = re.compile(
    r"(?<![\w-])(?:or|and),? (?:\(?at your option\)?,? )?(?:any |a )?"
    r"(?:later|newer|above|higher|greater|up)\b",
    re.I,
)
_ID = re.compile(r"[A-Za-z0-9]++(?:[.-][A-Za-z0-9]++)*")
_WORD = re.compile(r"[a-z]+|[0-9]+(?:\.[0-9]+)*|\+")
_VERSION_PREFIX = re.compile(r"v(?=\.? ?[0-9])")
_JOINED_GNU = re.compile(r"gnu(?=[al]?gpl)")
_FILLER = frozenset(
    {"the", "license", "licence", "licensed", "version", "versions", "software", "clause", "only"}
)
_ABBREVIATIONS = {  # applied in order
    "general public": "gpl",
    "gnu public": "gpl",
    "gnu": "",
    "affero gpl": "agpl",
    "gpl affero": "agpl",
    "affero": "agpl",
    "lesser gpl": "lgpl",
    "lesser public": "lgpl",
    "library gpl": "lgpl",
    "free documentation": "gfdl",
    "mozilla public": "mpl",
    "eclipse public": "epl",
    "european union public": "eupl",
    "server side public": "sspl",
    "business source": "busl",
    "functional source": "fsl",
    "common development and distribution": "cddl",
    "creative commons": "cc",
    "cc attribution": "cc by",
    "cc zero": "cc 0",
    "non commercial": "nc",
    "noncommercial": "nc",
    "share alike": "sa",
    "sharealike": "sa",
    "no derivatives": "nd",
    "noderivatives": "nd",
}


def identify(text: str) -> str | None:
    """The current SPDX ID if the whole text names one license."""
    text = text.strip()
    known = spdx.current_ids()
    if spdx.is_custom(text):
        return known.get(text.casefold(), text)
    found = known.get(text.casefold()) or known.get(text.removesuffix("+").casefold())
    return found or _spellings().get(" ".join(_normalize(text)))


def find_all(text: str) -> list[str]:
    """The SPDX IDs of all licenses that a text mentions."""
    spellings, found = _spellings(), []

    def take_id(match: re.Match[str]) -> str:
        word = match[0]
        if spdx.is_custom(word) or (
            word in spdx.ids() and " ".join(_normalize(word)) not in spellings
        ):
            found.append(identify(word) or word)
            return " "
        return word

    words = _normalize(_ID.sub(take_id, text))
    version = next((word for word in words if word[0].isdigit()), "")
    if "+" in words:
        version += " +"
    start = 0
    while start < len(words):
        for end in range(min(len(words), start + NAME_WORDS_MAX), start, -1):
            name = " ".join(words[start:end])
            if name in spellings:
                # The version can be apart from the name: `version 3 of the GPL`.
                found.append(spellings.get(f"{name} {version}", spellings[name]))
                break
        start = end
    return list(dict.fromkeys(found))


def abbreviate_or_later(text: str) -> str:
    """Replace `or later` and its synonyms with `+`, so that `or` is not taken for an operator."""
    return _OR_LATER.sub("+", " ".join(text.split()))


def _normalize(text: str) -> list[str]:
    """The distinguishing words: `The Apache License, Version 2.0` becomes `apache`, `2`."""
    text = abbreviate_or_later(text.casefold()).replace("-or-later", "+")
    text = _JOINED_GNU.sub("", text)
    words = _WORD.findall(_VERSION_PREFIX.sub(" ", text))
    short = (word.removesuffix(".0").removesuffix(".0") for word in words if word not in _FILLER)
    text = f" {' '.join(short)} "
    for name, abbreviation in _ABBREVIATIONS.items():
        text = text.replace(f" {name} ", f" {abbreviation} " if abbreviation else " ")
    return text.split()


@cache
def _spellings() -> dict[str, str]:
    """SPDX IDs by normalized spelling."""
    found = {
        "apache": "Apache-2.0",
        "apache 1.1": "Apache-1.1",
        "mit": "MIT",
        "mit x 11": "MIT",
        "expat": "MIT",
        "bsd": "BSD-3-Clause",
        "isc": "ISC",
        "public domain cc 0": "CC0-1.0",
        "cc 0": "CC0-1.0",
        "cc 0 1": "CC0-1.0",
        "unlicense": "Unlicense",
        "unlicence": "Unlicense",
        "wtfpl": "WTFPL",
        "wtfpl 2": "WTFPL",
        "do what fuck you want to public": "WTFPL",
        "zlib": "Zlib",
        "boost": "BSL-1.0",
        "boost 1": "BSL-1.0",
        "artistic 2": "Artistic-2.0",
        "erlang public": "ErlPL-1.1",
        "erlang public 1.1": "ErlPL-1.1",
        "eupl": "EUPL-1.2",
        "mpl": "MPL-2.0",
        "epl": "EPL-2.0",
        "sspl": "SSPL-1.0",
        "busl": "BUSL-1.1",
        "bsl 1.1": "BUSL-1.1",
        "cddl": "CDDL-1.0",
    }
    found |= dict.fromkeys(("apache 2", "asl 2", "apl 2", "al 2", "aslv 2"), "Apache-2.0")
    # The Functional Source License restricts use. Its ID names the license that applies later.
    found |= {
        "fsl": "FSL-1.1-ALv2",
        "fsl 1.1 apache": "FSL-1.1-ALv2",
        "fsl 1.1 apache 2": "FSL-1.1-ALv2",
        "fsl 1 apache 2": "LicenseRef-scancode-fsl-1.0-apache-2.0",
        "fsl 1 mit": "LicenseRef-scancode-fsl-1.0-mit",
    }
    bsd: tuple[tuple[tuple[str, ...], str], ...] = (
        (("2", "simplified", "freebsd", "2 simplified"), "BSD-2-Clause"),
        (("3", "new", "modified", "revised", "3 new"), "BSD-3-Clause"),
        (("4", "original"), "BSD-4-Clause"),
    )
    for words, id in bsd:
        for word in words:
            found |= {f"bsd {word}": id, f"{word} bsd": id}
    found |= {"gpl": "GPL-1.0-or-later", "lgpl": "LGPL-2.0-or-later", "agpl": "AGPL-3.0-or-later"}
    # IDs without a number include ordinary words, such as `Fair`, so they must match exactly.
    for id in sorted(set(spdx.current_ids().values())):
        if not spdx.is_custom(id) and any(map(str.isdigit, id)):
            found.setdefault(" ".join(_normalize(id)), id)
    return found
