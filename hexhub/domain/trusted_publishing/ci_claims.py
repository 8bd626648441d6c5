"""Parses the claims of CI tokens and matches them against trusted publishers.

A repository name can be released and registered by someone else, so a publisher also pins the
repository's immutable IDs. `sub` is ignored because its format is configurable.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from hexhub.domain.core.provenance import CI
from hexhub.schema import Provenance

GITHUB: Final = "github"
GITLAB: Final = "gitlab"
FORGEJO: Final = "forgejo"
GENERIC: Final = "generic"
KINDS = (GITHUB, GITLAB, FORGEJO, GENERIC)

GITHUB_URL = "https://token.actions.githubusercontent.com"
"""The issuer of github.com. GitHub Enterprise uses `https://HOST/_services/token`."""

STANDARD = frozenset({"iss", "aud", "sub", "exp", "iat", "nbf", "jti"})
"""Standard JWT claims, which do not reliably identify a job."""

IDENTITY = {GITHUB: "repository", FORGEJO: "repository", GITLAB: "project_path"}
PINNED = {
    GITHUB: ("repository_id", "repository_owner_id"),
    FORGEJO: ("repository_id", "repository_owner_id"),
    GITLAB: ("project_id", "namespace_id"),
}
EVENT_CLAIMS = {GITHUB: "event_name", FORGEJO: "event_name", GITLAB: "pipeline_source"}
MAINTAINER_EVENTS = {
    "event_name": ("push", "create", "release", "schedule", "workflow_dispatch"),
    "pipeline_source": ("push", "web", "api", "schedule"),
}
"""Events that require write access to the source repository, and that relay no other event.

Providers add events, so these are allowlists.
"""
RELAYED_PIPELINES = ("parent_pipeline", "pipeline", "trigger")
"""On a protected ref, GitLab starts these only for a user who may run that ref's pipelines."""
PROTECTED = "ref_protected"
ANY = "any"
"""The value that disables the default check of `ref_protected`."""


@dataclass(frozen=True, slots=True)
class ExpectedClaims:
    """The claims that a publisher requires. `pinned` is empty until its first use."""

    claims: Mapping[str, str]
    workflow: str | None = None
    environment: str | None = None
    pinned: Mapping[str, str] | None = None


def parse_job(kind: str, claims: Mapping[str, Any]) -> Provenance:
    """Extract the job's details from a token's claims."""
    environment = claim_text(claims, "environment")
    if kind == GITLAB:
        return Provenance(
            kind=CI,
            repository=claim_text(claims, "project_path"),
            commit=claim_text(claims, "sha"),
            ref=claim_text(claims, "ref_path") or claim_text(claims, "ref"),
            workflow=_gitlab_file(claims),
            run=claim_text(claims, "job_id"),
            environment=environment,
            started_by=claim_text(claims, "user_login"),
            started_by_id=claim_text(claims, "user_id"),
            started_by_email=claim_text(claims, "user_email"),
        )
    return Provenance(
        kind=CI,
        repository=claim_text(claims, "repository"),
        commit=claim_text(claims, "sha"),
        ref=claim_text(claims, "ref"),
        workflow=_workflow_file(claims),
        run=claim_text(claims, "run_id"),
        environment=environment,
        started_by=claim_text(claims, "actor"),
        started_by_id=claim_text(claims, "actor_id"),
    )


def claim_text(claims: Mapping[str, Any], name: str) -> str | None:
    """Return a claim as a string, with booleans in lowercase. None if it is missing or empty."""
    value = claims.get(name)
    if isinstance(value, bool):
        return str(value).lower()
    return str(value) if isinstance(value, str | int) and str(value) else None


def identity(kind: str, claims: Mapping[str, str]) -> str | None:
    """Return the source repository in the claims, case-folded for comparison."""
    name = IDENTITY.get(kind)
    value = claim_text(claims, name) if name else None
    return value.casefold() if value else None


def unmatchable(kind: str, claims: Mapping[str, str], workflow: str | None) -> dict[str, str]:
    """Errors, by field, for publisher values that no token can match.

    A URL is not reduced to its path, because that path may have another owner at this issuer.
    """
    errors = {}
    if (source := identity(kind, claims)) is not None:
        parts = source.split("/")
        valid_depth = len(parts) >= 2 if kind == GITLAB else len(parts) == 2
        valid_names = all(re.fullmatch(r"[\w.+-]+", part) for part in parts)
        if not (valid_depth and valid_names) or source.endswith(".git") or parts[0] == "gitlab.com":
            errors["claims"] = "must be a repository path such as acme/core, without a host or .git"
    if (
        kind == GITHUB
        and workflow
        and not re.fullmatch(r"(\.github/workflows/)?[^/]+\.ya?ml", workflow)
    ):
        errors["workflow"] = "must be a file name such as publish.yml"
    return errors


def mismatch_reason(kind: str, expected: ExpectedClaims, claims: Mapping[str, Any]) -> str | None:
    """Return why a job does not match a publisher, or None. The reason reveals expected values."""
    event = claim_text(claims, "event_name") or claim_text(claims, "pipeline_source") or ""
    if event.startswith(("pull_request", "merge_request", "external_pull_request")):
        return f"the job was triggered by a {event}, which anyone can open"
    # Before the other terms, which the name's next owner must not learn.
    for name, value in (expected.pinned or {}).items():
        if claim_text(claims, name) != value:
            return (
                f"{name} has changed since the first publish: the repository name was reassigned. "
                "To accept the new repository, remove the publishers for that name in every "
                "package and project, and then add them again"
            )
    wanted = dict(expected.claims)
    if event == "workflow_run" and wanted.get("event_name") != event:
        return (
            "a pull request from a fork can trigger a workflow_run job; "
            "add the claim event_name=workflow_run to the publisher to allow it"
        )
    if kind == GITLAB:  # any developer can push an unprotected branch
        wanted.setdefault(PROTECTED, "true")
    for name, value in wanted.items():
        found = claim_text(claims, name)
        if not _claim_matches(kind, name, found, value):
            return f"{name} must be {value}, but is {found or 'missing'}"
    of = parse_job(kind, claims)
    if expected.workflow and not _is_file(of.workflow, expected.workflow):
        return f"the workflow must be {expected.workflow}, but is {of.workflow or 'missing'}"
    if expected.environment and not _same_environment(kind, of.environment, expected.environment):
        return (
            f"the environment must be {expected.environment}, but is {of.environment or 'missing'}"
        )
    return None


def restricted_event(kind: str, claims: Mapping[str, Any]) -> tuple[str, str] | None:
    """The claim and value of the job's event, unless only a maintainer can cause that event."""
    is_protected = claim_text(claims, PROTECTED) == "true"
    for name, allowed in MAINTAINER_EVENTS.items():
        is_relayed = name == EVENT_CLAIMS[GITLAB] and claim_text(claims, name) in RELAYED_PIPELINES
        if is_relayed and is_protected:
            continue
        applies = name == EVENT_CLAIMS.get(kind) or (kind == GENERIC and name in claims)
        if applies and (event := claim_text(claims, name) or "") not in allowed:
            return name, event
    return None


def covers(kind: str, broad: ExpectedClaims, narrow: ExpectedClaims) -> bool:
    """Whether every job that `narrow` lets publish also matches `broad`."""
    defaults = {PROTECTED: "true"} if kind == GITLAB else {}
    wanted, given = {**defaults, **broad.claims}, {**defaults, **narrow.claims}
    event = given.get("event_name") or given.get("pipeline_source")
    is_opt_in = event and (event == "workflow_run" or restricted_event(kind, given))
    if is_opt_in and not wanted.keys() & {"event_name", "pipeline_source"}:
        return False
    return (
        all(_claim_matches(kind, name, given.get(name), value) for name, value in wanted.items())
        and (
            not broad.workflow
            or _is_file(narrow.workflow, broad.workflow)
            or _is_file(broad.workflow, narrow.workflow or "")
        )
        and (
            not broad.environment or _same_environment(kind, narrow.environment, broad.environment)
        )
    )


def overlaps(kind: str, one: ExpectedClaims, other: ExpectedClaims) -> bool:
    """Whether a job may match both, because none of their requirements conflict."""

    def allows(a: ExpectedClaims, b: ExpectedClaims, name: str) -> bool:
        return _claim_matches(kind, name, b.claims[name], a.claims[name])

    shared = one.claims.keys() & other.claims.keys()
    return (
        all(allows(one, other, name) or allows(other, one, name) for name in shared)
        and (
            not (one.workflow and other.workflow)
            or _is_file(one.workflow, other.workflow)
            or _is_file(other.workflow, one.workflow)
        )
        and (
            not (one.environment and other.environment)
            or _same_environment(kind, one.environment, other.environment)
        )
    )


def _claim_matches(kind: str, name: str, found: str | None, value: str) -> bool:
    if name == IDENTITY.get(kind) and found:
        return found.casefold() == value.casefold()
    return found == value or (name == PROTECTED and value == ANY)


def _same_environment(kind: str, actual: str | None, expected: str) -> bool:
    """Only GitHub ignores case; elsewhere `Release` may be a different, unprotected environment."""
    if kind == GITHUB and actual is not None:
        return actual.lower() == expected.lower()
    return actual == expected


def pins(kind: str, claims: Mapping[str, Any]) -> dict[str, str]:
    """Return the repository and owner IDs that a publisher pins at its first use."""
    found = {name: claim_text(claims, name) for name in PINNED.get(kind, ())}
    return {name: value for name, value in found.items() if value}


def _workflow_file(claims: Mapping[str, Any]) -> str | None:
    """Extract the path from `OWNER/REPO/PATH@REF`. A reusable workflow's claim is ignored."""
    at, repository = claim_text(claims, "workflow_ref"), claim_text(claims, "repository")
    if at is None:
        return claim_text(claims, "workflow")
    path = at.partition("@")[0]
    return path.removeprefix(f"{repository}/") if repository else path


def _gitlab_file(claims: Mapping[str, Any]) -> str | None:
    """Extract the path from `HOST/PROJECT//PATH@REF`. Another project's file keeps its prefix."""
    at, project = claim_text(claims, "ci_config_ref_uri"), claim_text(claims, "project_path")
    if at is None:
        return None
    where, _, path = at.partition("@")[0].partition("//")
    return path if project and where.endswith(f"/{project}") else f"{where}//{path}"


def _is_file(found: str | None, wanted: str) -> bool:
    """Whether `found` equals `wanted`, optionally inside a standard workflow directory."""
    if found is None:
        return False
    folders = ("", ".github/workflows/", ".forgejo/workflows/", ".gitea/workflows/")
    return found in [f"{folder}{wanted}" for folder in folders]
