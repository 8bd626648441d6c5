"""Converts between dependency policies and their web form."""

from __future__ import annotations

from dataclasses import dataclass

from hexhub.domain.rules import policy_input
from hexhub.errors import Errors, Invalid
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Policy, PolicyOverride, PolicyRules
from hexhub.sites.web.common.form_pipelines import form_text

OVERRIDE = "each line needs an action, a package and optionally a requirement: “allow jason ~> 1.4”"
COMMENT = " # "
PUBLIC_ONLY = (
    "a public policy covers only public packages: clear the rules for {}, or choose Private"
)


@dataclass(frozen=True, slots=True)
class Part:
    """The fields for one repository; `overrides` as lines of text."""

    repository: str
    cooldown: str = ""
    severity: str = ""
    reasons: tuple[str, ...] = ()
    overrides: str = ""


@dataclass(frozen=True, slots=True)
class Form:
    """The form's fields. `old` is true when editing an existing policy."""

    name: str = ""
    description: str = ""
    visibility: str = policy_input.VISIBILITIES[0]
    parts: tuple[Part, ...] = ()
    old: bool = False


def from_policy(policy: Policy | None, organization: str) -> Form:
    """Build the form for a policy, or an empty form for None."""
    known = {each.repository: each for each in policy.rules} if policy else {}
    parts = tuple(_part(name, known.get(name)) for name in (PUBLIC, organization))
    if policy is None:
        return Form(parts=parts)
    return Form(policy.name, policy.description or "", policy.visibility, parts, old=True)


def _part(repository: str, known: PolicyRules | None) -> Part:
    if known is None:
        return Part(repository)
    return Part(
        repository,
        known.cooldown or "",
        known.advisory_min_severity or "",
        known.retirement_reasons,
        "\n".join(map(_line, known.overrides)),
    )


def _line(each: PolicyOverride) -> str:
    """Format an override as a line: `advisory jason GHSA-x ~> 1.4 # not reached`."""
    words = (each.action, each.package, each.advisory_id, each.retirement_reason, each.requirement)
    line = " ".join(word for word in words if word)
    return f"{line}{COMMENT}{each.comment}" if each.comment else line


def fields(form: Form) -> dict[str, str | None]:
    """Return the values as a browser submits them."""
    found: dict[str, str | None] = {"description": form.description, "visibility": form.visibility}
    for part in form.parts:
        values = {"cooldown": part.cooldown, "severity": part.severity, "overrides": part.overrides}
        checks = {
            f"retired:{word}": "on" if word in part.reasons else None
            for word in policy_input.REASONS
        }
        found |= {f"{part.repository}:{name}": each for name, each in (values | checks).items()}
    return found


def from_request(call: Call, organization: str) -> Form:
    """Read the submitted form."""

    def part(repository: str) -> Part:
        return Part(
            repository,
            form_text(call, f"{repository}:cooldown"),
            form_text(call, f"{repository}:severity"),
            tuple(
                word for word in policy_input.REASONS if f"{repository}:retired:{word}" in call.body
            ),
            form_text(call, f"{repository}:overrides"),
        )

    return Form(
        form_text(call, "policy"),
        form_text(call, "description"),
        form_text(call, "visibility"),
        tuple(part(name) for name in (PUBLIC, organization)),
        old="old" in call.body,
    )


def to_api_input(form: Form) -> policy_input.Given:
    """Convert the form to the API's policy format. Raises Invalid."""
    public = form.visibility == "public"
    for part in form.parts:
        if public and part.repository != PUBLIC and part != Part(part.repository):
            raise Invalid({"visibility": PUBLIC_ONLY.format(part.repository)})
    return {
        "description": form.description,
        "visibility": form.visibility,
        "repositories": [
            {
                "repository": part.repository,
                "cooldown": part.cooldown or None,
                "advisory_min_severity": part.severity or None,
                "retirement_reasons": list(part.reasons),
                "overrides": [
                    _override(line)
                    for line in part.overrides.splitlines()
                    if line.partition("#")[0].strip()
                ],
            }
            for part in form.parts
            if part.repository == PUBLIC or not public
        ],
    }


def _override(line: str) -> policy_input.Given:
    directive, _, comment = line.partition("#")
    match directive.split(maxsplit=2):
        case [action, package, *rest]:
            given: policy_input.Given = {"action": action.lower(), "package": package}
            requirement = "".join(rest).strip()
            if (scope := policy_input.SCOPES.get(action.lower())) is not None:
                given[scope], _, requirement = requirement.partition(" ")
            return given | {"requirement": requirement.strip(), "comment": comment.strip()}
    raise Invalid({"exceptions": OVERRIDE})


def format_errors(errors: Errors) -> str:
    """Flatten validation errors into one message."""
    parts = []
    for field, message in errors.items():
        name = {"repositories": "", "overrides": "exceptions"}.get(field, field.replace("_", " "))
        text = message if isinstance(message, str) else format_errors(message)
        parts.append(f"{name}: {text}" if name else text)
    return "; ".join(parts)
