"""The list of valid SPDX license IDs."""

from __future__ import annotations

import re
from functools import cache

# SPDX once listed these license and exception pairs as licenses. They are deprecated but still
# valid, and the license-expression library classifies them as exceptions.
_OLD_PAIR = re.compile(r"GPL-[23]\.0-with-[A-Za-z]+-exception|eCos-2\.0")
_OLD_PAIRS = frozenset({"GPL-2.0-with-bison-exception"})  # missing from the library
_NICKNAMES = frozenset({"BSD-2", "GPL", "GPL 2.0", "GPL 2.0+"})  # in the library, but not SPDX IDs
_NICKNAMES_IN_LOWER_CASE = frozenset(name.casefold() for name in _NICKNAMES)
_CUSTOM = re.compile(r"LicenseRef-[A-Za-z0-9.-]{1,200}")


def is_license(text: str) -> bool:
    """Whether `text` is a current or deprecated SPDX ID or a `LicenseRef-…`. Case-sensitive."""
    return is_custom(text) or text in ids()


def is_custom(text: str) -> bool:
    """Whether `text` is a user-defined `LicenseRef-…`."""
    return _CUSTOM.fullmatch(text) is not None


@cache
def current_ids() -> dict[str, str]:
    """Map lowercase current and deprecated IDs to each license's current ID."""
    from license_expression import get_license_index

    found = {id.casefold(): id for id in ids()}
    for entry in get_license_index():
        id = entry.get("spdx_license_key")
        if id and not entry.get("is_exception"):
            found |= {old.casefold(): id for old in (id, *entry.get("other_spdx_license_keys", ()))}
    return {known: id for known, id in found.items() if known not in _NICKNAMES_IN_LOWER_CASE}


@cache
def ids() -> frozenset[str]:
    """Return all current and deprecated SPDX license IDs."""
    # Loaded lazily, because the library reads the list from a file.
    from license_expression import get_license_index

    ids = frozenset(
        key
        for entry in get_license_index()
        for key in (entry.get("spdx_license_key"), *entry.get("other_spdx_license_keys", ()))
        if key and not key.startswith("LicenseRef-")
        if not entry.get("is_exception") or _OLD_PAIR.fullmatch(key)
    )
    return (ids | _OLD_PAIRS) - _NICKNAMES
