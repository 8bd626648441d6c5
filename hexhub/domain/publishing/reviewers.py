"""Decides who may approve or reject a staged release, for the pages, the upload and the decision."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from hexhub.domain.accounts import (
    approvals_eligibility,
    grants,
    job_publishers,
    permissions,
    users,
)
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import governance
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.domain.core.name_patterns import PROJECT
from hexhub.domain.publishing import ci_starters
from hexhub.domain.trusted_publishing import ci_logins
from hexhub.formats.text.shell import format_command
from hexhub.schema import Publisher, PublishingRules, StagedRelease

if TYPE_CHECKING:
    from cluster import View

BY_OWNERS = "only full owners and organization administrators can approve releases"
BY_A_PERSON = "only a user can approve a release, not an organization key or a CI job"
AUTHORSHIP = "uploaded it, started its CI run or set up the credential that published it"
AUTHOR = f"you {AUTHORSHIP}; ask another person to review it"
SHORTAGES_MAX = 5


@dataclass(frozen=True, slots=True)
class Review:
    """The users who can approve a release, and the explanation if they are too few."""

    eligible: set[str]
    shortage: ChangeNotice | None


@dataclass(frozen=True, slots=True)
class CiShortage:
    """A package whose CI releases lack approvers, at least if an `eligible` user starts the run."""

    package: str
    needed: int
    barred: list[str]
    eligible: list[str]


def approval_problem(view: View, actor: Actor, row: StagedRelease) -> str | None:
    """The reason why the actor cannot approve a release, or None."""
    user = actor.user
    if user is None or actor.is_job:
        return BY_A_PERSON
    if not permissions.is_owner(view, actor, row.repository, row.package, "full"):
        return BY_OWNERS
    return independence_problem(view, actor, row)


def rejection_problem(view: View, actor: Actor, row: StagedRelease) -> str | None:
    """The reason why the actor cannot reject a release, or None."""
    if actor.user is None:
        return BY_A_PERSON
    if not permissions.is_owner(view, actor, row.repository, row.package, "full"):
        return "only full owners and organization administrators can reject releases"
    return None


def independence_problem(view: View, actor: Actor, row: StagedRelease) -> str | None:
    """The creator of a colleague's key may know its secret, so every accountable user counts."""
    logins = (row.started_by, row.docs_provenance.started_by if row.docs_provenance else None)
    authors = {*row.closed_to, *ci_starters.mapped_users(view, row)}
    own = actor.name in authors or any(ci_logins.matches_profile(actor.user, x) for x in logins)
    if own:
        return AUTHOR
    if others := sorted(authors.intersection(actor.accountable)):
        return f"{others[0]} created this key and is an author of the release; use your own key"
    if publishing_rules.requires_ci_mapping(view, row.repository, row.package):
        for starter in ci_starters.unidentified(view, row):
            if starter.issuer is None:
                return (
                    "it was uploaded with an organization key, which identifies no user; "
                    "publish it again with a trusted publisher or a personal key"
                )
            if starter.map_command is None:
                return "its CI token names no user; only the operator can approve it, on a node"
            return (
                "the user who started its CI run is not identified; "
                f"ask a hub administrator to run: {starter.map_command}"
            )
    return None


def of_release(view: View, row: StagedRelease) -> Review:
    """Apply `approval_problem` to each approver. The shortage names none: a CI job reads it."""
    problems = {
        name: approval_problem(view, Actor(user=users.find(view, name)), row)
        for name in sorted(approvals_eligibility.approvers(view, row.repository, row.package))
    }
    eligible = {name for name, problem in problems.items() if problem is None}
    if len(eligible) >= row.needed:
        return Review(eligible, None)
    text = f"Too few users can approve this release (required: {row.needed}, eligible: {len(eligible)})."
    if AUTHOR in problems.values():
        text += f" Approvers are excluded if they {AUTHORSHIP}."
    if other := next((each for each in problems.values() if each not in (None, AUTHOR)), None):
        step = f"No approval counts, because {other}"
    else:
        package = f"{row.repository}/{row.package}"
        command = format_command("hexhub package approve", package, row.version)
        step = (
            f"Add an administrator or a full owner, or have the operator run on a node: {command}"
        )
    return Review(eligible, ChangeNotice(NoticeKind.TOO_FEW_APPROVERS, text, step))


def find_ci_shortages(view: View, repository: str, package: str = "") -> list[CiShortage]:
    """Return the first few for a package, or for an organization's packages. Use a thread."""
    names = {(repository, package)}
    if not package:  # a pattern stands for the packages without rules of their own
        prefixes = list(governance.key_prefixes(view, repository))
        names = {
            (r.repository, r.package) for each in prefixes for r in view.scan(Publisher, *each)
        }
        names |= {(r.repository, r.package) for r in view.scan(PublishingRules, repository)}
    # One job is accountable to every publisher that it matches.
    authors: dict[tuple[str, str, str, str | None], set[str]] = {}
    for where, name in sorted(names):
        has_releases = not name.startswith(PROJECT)
        for row in job_publishers.list_covering(view, where, name) if has_releases else ():
            creator = grants.creator(view, row.created_by, row.created_at)
            behind = Actor(creators=(creator, row.acts_for))
            key = (where, name, row.issuer, row.about)
            authors.setdefault(key, set()).update(behind.accountable)
    found: dict[str, CiShortage] = {}
    for (where, name, *_), barred in authors.items():
        if len(found) < SHORTAGES_MAX and (needed := publishing_rules.approvals(view, where, name)):
            every, title = approvals_eligibility.approvers(view, where, name), f"{where}/{name}"
            if every & barred and len(every - barred) <= needed:
                found[title] = CiShortage(
                    title, needed, sorted(every & barred), sorted(every - barred)
                )
    return list(found.values())
