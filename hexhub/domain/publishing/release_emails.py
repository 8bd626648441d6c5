"""The email to a package's owners about a published, replaced or reverted release."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from functools import cache
from itertools import islice

from cluster import Transaction, View
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog import packages, publishing_rules, resolver
from hexhub.domain.core import mail_queue
from hexhub.domain.core.actors import Actor
from hexhub.formats.text.times import format_time
from hexhub.schema import PUBLIC, Package, ProjectLock, ProjectRelease, Release

TEMPLATE = "release_published"
ROWS_MAX, PINS_MAX, LINES_MAX = 5000, 200, 20
"""A popular package has too many dependents to read them all in a transaction."""


def announce_upload(tx: Transaction, package: Package, release: Release, now: datetime) -> None:
    """Queue the email about a new or replaced release."""
    values = {
        "publisher": release.publisher or "",
        "replaced_at": replacement_date(release, now),
        "immutable": "yes" * publishing_rules.get_rules(tx, package.repository).immutable_releases,
        # A Gleam package may list mix too, but its project has no mix.exs.
        "tool": "mix" if {"mix", "gleam"}.intersection(release.build_tools) == {"mix"} else "",
    } | _identify(release)
    if values["replaced_at"]:
        _queue_with_pins(tx, package, release, values, now)
    else:
        recipients = packages.notification_recipients(tx, package)
        mail_queue.queue_for_users(tx, recipients, TEMPLATE, values, now)


def announce_revert(
    tx: Transaction, actor: Actor, package: Package, release: Release, now: datetime
) -> None:
    """Queue the email about a revert. Call it while the release and its owners still exist."""
    values = {"publisher": actor.name or "", "reverted_at": format_time(now)}
    _queue_with_pins(tx, package, release, values | _identify(release), now)


def replacement_date(release: Release, now: datetime) -> str:
    """Format the time for an email if the upload at `now` replaced a tarball; otherwise empty."""
    return format_time(now) if release.replaced_at == now else ""


def _identify(release: Release) -> dict[str, str]:
    organization = "" if release.repository == PUBLIC else release.repository
    return {"package": release.package, "version": release.version, "organization": organization}


def _queue_with_pins(
    tx: Transaction, package: Package, release: Release, values: dict[str, str], now: datetime
) -> None:
    """Each recipient's email names only the packages and projects that this user can see."""
    pins = list(islice(_find_pins(tx, release), PINS_MAX))
    # A package that only CI jobs publish has no owner, so its organization is notified.
    names = packages.notification_recipients(tx, package) or [package.repository]
    users = {user.username: (user, name) for name in names for user in mail_queue.expand(tx, name)}
    for user, name in users.values():
        viewer = viewers.authenticated(Actor(user=user))
        readable = {each for each in dict(pins) if viewers.may_see(tx, viewer, each, None)}
        visible = [text for repository, text in pins if repository in readable]
        lines = {f"line{n:02d}": text for n, text in enumerate(visible[:LINES_MAX])}
        lines |= {"line99": "and more"} if visible[LINES_MAX:] else {}
        mail_queue.queue_for_users(
            tx, [user.username], TEMPLATE, values | lines, now, about={name, *readable}
        )


def _find_pins(view: View, release: Release) -> Iterator[tuple[str, str]]:
    """Yield the repository and description of each package and project that needs this version."""
    key, seen = (release.repository, release.package), set[str]()

    @cache
    def other_versions() -> list[str]:
        return [row.version for row in view.scan(Release, *key) if row.version != release.version]

    @cache
    def is_pin(requirement: str) -> bool:
        return resolver.satisfies(requirement, release.version) and not any(
            resolver.satisfies(requirement, each) for each in other_versions()
        )

    for row in islice(view.find(Release, "requires", "/".join(key)), ROWS_MAX):
        name = f"package {row.repository}/{row.package}"
        needs = (each for each in row.requirements if (each.repository, each.package) == key)
        if name not in seen and any(is_pin(each.requirement) for each in needs):
            seen.add(name)
            yield row.repository, f"{name} {row.version}"
    for locked in islice(view.find(ProjectRelease, "package", "/".join(key)), ROWS_MAX):
        name = f"project {locked.organization}/{locked.project}"
        if name in seen or locked.version != release.version:
            continue
        lock = view.get(ProjectLock, locked.organization, locked.project, locked.ref)
        if lock and lock.upload == locked.upload and lock.can_pin(release.repository):
            seen.add(name)
            yield lock.organization, f"{name} ({lock.ref})"
