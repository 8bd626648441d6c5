"""Validates a dependency policy from a file, an API request or a form.

Unknown keys are rejected, because a misspelled rule would protect nothing.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from hexhub.domain.core import validation
from hexhub.errors import Errors, Invalid, Malformed
from hexhub.formats.packages.version import Requirement as VersionRequirement
from hexhub.formats.repository import registry as wire
from hexhub.formats.text.control_characters import has_controls
from hexhub.formats.text.spelling import one_of, suggestion
from hexhub.schema import PUBLIC, PolicyOverride, PolicyRules

DESCRIPTION_LENGTH_MAX = 500
COMMENT_LENGTH_MAX = 500
ADVISORY_LENGTH_MAX = 100
COOLDOWN = re.compile(r"0|[1-9][0-9]{0,3}(d|w|mo)")
REPOSITORIES_MAX = 2
OVERRIDES_MAX = 1_000
VISIBILITIES = ("private", "public")
SEVERITIES = tuple(each.name.lower() for each in wire.Severity)
REASONS = tuple(each.name.lower() for each in wire.RetirementReason)
ACTIONS = tuple(each.name.lower() for each in wire.OverrideAction)

POLICY_KEYS = ("description", "visibility", "repositories")
READ_ONLY_KEYS = ("name", "url", "resource_url", "inserted_at", "updated_at", "_format", "_method")
"""Ignored keys, so that an API response can be submitted again unchanged."""
RULE_KEYS = (
    "repository",
    "advisory_min_severity",
    "retirement_reasons",
    "cooldown",
    "overrides",
)
OVERRIDE_KEYS = (
    "action",
    "package",
    "requirement",
    "advisory_id",
    "retirement_reason",
    "comment",
)
LICENSES = ("licenses", "licences", "license", "licence")
LICENSES_UNSUPPORTED = (
    "is not supported in a Hex policy: use `hexhub rules license` to block licenses for all users"
)
SCOPES = {"advisory": "advisory_id", "retirement": "retirement_reason"}
"""The field that each action requires. Hex silently ignores an override without it."""

Given = dict[str, object]


def check(given: Given) -> None:
    """Validate a policy's top-level fields. Raises Invalid."""
    _known_keys(given, POLICY_KEYS, READ_ONLY_KEYS)
    visibility = given.get("visibility", VISIBILITIES[0])
    validation.check(
        {
            "description": _description_problem(given.get("description")),
            "visibility": None if visibility in VISIBILITIES else one_of(VISIBILITIES),
        }
    )


def parse_rules(value: object, organization: str, visibility: str) -> tuple[PolicyRules, ...]:
    """Parse the rules for each repository. Raises Invalid."""
    try:
        return _rules(value, organization, visibility)
    except Invalid as error:
        raise Invalid({"repositories": _bare(error.errors, "repositories")}) from None


def _bare(errors: Errors, name: str) -> str | Errors:
    return errors[name] if set(errors) == {name} else errors


def _known_keys(given: Given, known: Iterable[str], silent: Iterable[str] = ()) -> None:
    """Raise Invalid for unknown keys, suggesting the closest valid key."""
    known = tuple(known)
    errors: Errors = {
        key[:100]: LICENSES_UNSUPPORTED
        if key in LICENSES
        else f"is unknown{suggestion(key, known)}"
        for key in given
        if key not in known and key not in silent
    }
    if errors:
        raise Invalid(errors)


def _description_problem(value: object) -> str | None:
    if value in (None, ""):
        return None
    problem = validation.text(value)
    if problem is None and len(str(value)) > DESCRIPTION_LENGTH_MAX:
        return f"should be at most {DESCRIPTION_LENGTH_MAX} character(s)"
    return problem


def _maps(value: object, name: str, most: int) -> list[Given]:
    """A list of objects. Raises Invalid."""
    if value is None:
        return []
    if not isinstance(value, list) or not all(isinstance(one, dict) for one in value):
        raise Invalid({name: "expected type list(map)"})
    if len(value) > most:
        raise Invalid({name: f"should have at most {most} item(s)"})
    return value


def _rules(value: object, organization: str, visibility: str) -> tuple[PolicyRules, ...]:
    allowed = (PUBLIC,) if visibility == "public" else (PUBLIC, organization)
    found: dict[str, PolicyRules] = {}
    for one in _maps(value, "repositories", REPOSITORIES_MAX):
        _known_keys(one, RULE_KEYS)
        repository = one.get("repository")
        if repository not in allowed:
            raise Invalid({"repository": f"must be {' or '.join(allowed)}"})
        if repository in found:
            raise Invalid({"repository": "has already been taken"})
        found[str(repository)] = _rules_of(str(repository), one)
    return tuple(found.values())


def _rules_of(repository: str, given: Given) -> PolicyRules:
    severity, cooldown = given.get("advisory_min_severity"), given.get("cooldown")
    reasons = given.get("retirement_reasons") or []
    validation.check(
        {
            "advisory_min_severity": None
            if severity in (None, *SEVERITIES)
            else one_of(SEVERITIES),
            "retirement_reasons": validation.strings(
                reasons, lambda word: None if word in REASONS else one_of(REASONS)
            )
            if reasons
            else None,
            "cooldown": None
            if cooldown is None or (isinstance(cooldown, str) and COOLDOWN.fullmatch(cooldown))
            else "must be 0, or a number and d, w or mo",
        }
    )
    assert isinstance(reasons, list)
    overrides = _maps(given.get("overrides"), "overrides", OVERRIDES_MAX)
    try:
        exceptions = tuple(_override(one) for one in overrides)
    except Invalid as error:
        raise Invalid({"overrides": error.errors}) from None
    return PolicyRules(
        repository=repository,
        advisory_min_severity=str(severity) if severity is not None else None,
        retirement_reasons=tuple(word for word in REASONS if word in reasons),
        cooldown=str(cooldown) if cooldown is not None else None,
        overrides=exceptions,
    )


def _override(given: Given) -> PolicyOverride:
    # Accept `version` as an alias of `requirement`.
    if "version" in given and not given.get("requirement"):
        given = {key: value for key, value in given.items() if key != "version"} | {
            "requirement": given["version"]
        }
    _known_keys(given, OVERRIDE_KEYS)
    action, package = given.get("action"), given.get("package")
    requirement, comment = given.get("requirement") or None, given.get("comment") or None
    name_problem = validation.package_name(package)
    validation.check(
        {
            "action": None if action in ACTIONS else one_of(ACTIONS),
            "package": None if name_problem == "is reserved" else name_problem,
            "requirement": _requirement_problem(requirement),
            "comment": _label_problem(comment, COMMENT_LENGTH_MAX) if comment else None,
        }
        | {
            field: _scope_problem(field, given.get(field), needed=action == its_action)
            for its_action, field in SCOPES.items()
        }
    )
    return PolicyOverride(
        action=str(action),
        package=str(package),
        requirement=_text(requirement),
        advisory_id=_text(given.get("advisory_id")),
        retirement_reason=_text(given.get("retirement_reason")),
        comment=_text(comment),
    )


def _text(value: object) -> str | None:
    return str(value) if value not in (None, "") else None


def _scope_problem(field: str, value: object, *, needed: bool) -> str | None:
    """Validate a field that one action requires and all others forbid."""
    if value in (None, ""):
        return f"is required for this action, such as {_EXAMPLES[field]}" if needed else None
    if not needed:
        return "is not allowed with this action"
    if field == "retirement_reason":
        return None if value in REASONS else one_of(REASONS)
    return _label_problem(value, ADVISORY_LENGTH_MAX)


_EXAMPLES = {"advisory_id": "GHSA-xxxx-xxxx-xxxx", "retirement_reason": "deprecated"}


def _label_problem(value: object, length_max: int) -> str | None:
    """Validate a string. Hex ignores an override with control characters or overlong text."""
    if problem := validation.text(value):
        return problem
    if not str(value).strip():
        return validation.BLANK
    if has_controls(str(value)):
        return validation.CONTROLS
    return f"should be at most {length_max} character(s)" if len(str(value)) > length_max else None


def _requirement_problem(value: object) -> str | None:
    if value is None:
        return None
    if problem := validation.text(value):
        return problem
    try:
        VersionRequirement.parse(str(value))
    except Malformed:
        return "is invalid; use a requirement such as ~> 1.0"
    return None
