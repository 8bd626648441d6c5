"""Evaluates a repository's license rules.

The most specific matching rule wins, and `deny` wins a tie. `MIT OR AGPL-3.0-only` passes if either
license does. If a package lists several licenses, all must pass, because a list does not imply a
choice.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase

from hexhub.errors import Invalid
from hexhub.formats.licenses import license_names, license_terms, spdx
from hexhub.formats.licenses.license_terms import LENGTH_MAX, UNKNOWN, Terms
from hexhub.formats.text.quoted import quoted
from hexhub.formats.text.spelling import suggestion
from hexhub.schema import Rule

KIND = "licence"
NONE = "none"
"""Matches packages that declare no license."""
ACTIONS = ("deny", "allow")

_PATTERN = re.compile(r"[A-Za-z0-9.+*-]{1,100}")
_WITHOUT_SUFFIX = re.compile(r"[AL]?GPL(?:-[0-9]\.[0-9])?", re.IGNORECASE)
_GNU_ID = re.compile(r"(?P<family>[AL]?GPL|GFDL)-(?P<version>[0-9.]+)-(?:only|or-later)")
_SUFFIX = re.compile(r"only|later|\+", re.IGNORECASE)


def parse_value(given: object) -> str:
    """Normalize `ACTION LICENSE`. The license is an SPDX ID, a pattern, `none` or `unknown`.

    Raises Invalid for a license that does not exist, because such a rule would protect nothing.
    """
    action, _, license_id = str(given or "").strip().partition(" ")
    if action not in ACTIONS or not license_id.strip():
        raise Invalid({KIND: "must be deny or allow, followed by a license"})
    return f"{action} {_parse_license(license_id.strip())}"


def _parse_license(text: str) -> str:
    if text.casefold() in (NONE, UNKNOWN):
        return text.casefold()
    if _WITHOUT_SUFFIX.fullmatch(text):
        # GPL-3.0 is meant to include GPL-3.0-or-later.
        text = f"{text}-*"
    ids = set(spdx.current_ids().values())
    if "*" not in text:
        found = _identify(text) if len(text) <= LENGTH_MAX else None
    else:
        custom = text.casefold().startswith("licenseref-")
        good = _PATTERN.fullmatch(text) and (custom or any(_matches(text, id) for id in ids))
        found = text if good else None
    if found is None:
        near = suggestion(text, sorted(ids))
        raise Invalid({KIND: f"there is no SPDX license {quoted(text)}{near}"})
    return found


def _identify(text: str) -> str | None:
    """The SPDX ID of a spelling, or a pattern if it leaves a GNU version or suffix open.

    A single ID would let `deny GNU GPL` block only GPL-1.0-or-later.
    """
    found = license_names.identify(text)
    gnu = _GNU_ID.fullmatch(found or "")
    if gnu is None or _SUFFIX.search(license_names.abbreviate_or_later(text)):
        return found
    has_version = any(map(str.isdigit, text))
    return f"{gnu['family']}-{gnu['version']}-*" if has_version else f"{gnu['family']}-*"


def evaluate(declared: Sequence[str] | None, rules: Sequence[Rule]) -> tuple[Rule | None, str]:
    """Return the rule that blocks a package with these licenses (or None), and the reason.

    `declared` is None if the licenses could not be determined. Evaluation then fails closed.
    """
    any_deny = next((rule for rule in rules if _parts(rule)[0] == "deny"), None)
    if declared is None:
        blocking = _decisive(UNKNOWN, rules) or any_deny
        return _unless_allowed(blocking), "its license could not be determined"
    if not declared:
        return _unless_allowed(_decisive(NONE, rules)), "it declares no license"
    if len(declared) > LENGTH_MAX or sum(map(len, declared)) > LENGTH_MAX:
        return any_deny, f"its license declaration is longer than {LENGTH_MAX:,} characters"
    terms = [(text, license_terms.read(text)) for text in dict.fromkeys(declared)]
    for text, each in terms:
        if (found := _blocking(each, rules)) is not None:
            rule, name = found
            why = "its license is not recognized" if name == UNKNOWN else f"it is under {name}"
            return rule, why + _as_read([(text, each)])
    return None, f"its license is {' and '.join(str(each) for _, each in terms)}{_as_read(terms)}"


def _as_read(terms: Iterable[tuple[str, Terms]]) -> str:
    """Explain how declarations that are not SPDX expressions were interpreted."""
    odd = [f"{quoted(text)} is read as {each}" for text, each in terms if text != str(each)]
    return f" ({', '.join(odd)})" if odd else ""


def _blocking(terms: Terms, rules: Sequence[Rule]) -> tuple[Rule, str] | None:
    """Return the rule that blocks an expression and the blocked license, or None."""
    if not terms.parts:
        rule = _decisive(terms.name, rules)
        return (rule, str(terms)) if rule is not None and _parts(rule)[0] == "deny" else None
    found = [_blocking(part, rules) for part in terms.parts]
    blocked = [each for each in found if each is not None]
    # Unrecognized words are no alternative to a denied license: `GPL-3.0 or contact us`.
    if terms.choice and any(
        block is None and any(each.name != UNKNOWN for each in part.licenses())
        for part, block in zip(terms.parts, found, strict=True)
    ):
        return None
    return next(iter(blocked), None)


def _unless_allowed(rule: Rule | None) -> Rule | None:
    return rule if rule is not None and _parts(rule)[0] == "deny" else None


def _decisive(name: str, rules: Sequence[Rule]) -> Rule | None:
    matching = [rule for rule in rules if _covers(_parts(rule)[1], name)]
    return max(matching, key=_rank, default=None)


def _covers(pattern: str, name: str) -> bool:
    if name in (NONE, UNKNOWN):
        return pattern == name or not pattern.strip("*")
    return _matches(pattern, name)


def _matches(pattern: str, name: str) -> bool:
    return fnmatchcase(name.casefold(), pattern.casefold())


def _parts(rule: Rule) -> tuple[str, str]:
    action, _, license_id = (rule.value or "").partition(" ")
    return action, license_id


def _rank(rule: Rule) -> tuple[bool, int, bool, int, bool]:
    """Rank a rule by specificity: package pattern first, then license."""
    action, license_id = _parts(rule)
    return (
        "*" not in rule.pattern,
        len(rule.pattern.replace("*", "")),
        "*" not in license_id,
        len(license_id.replace("*", "")),
        action == "deny",
    )
