"""The single query of the download history, with its visibility rules.

A query reads only index ranges whose rows the caller may see. Neither a cursor nor a short page
therefore reveals anything about other rows.
"""

from __future__ import annotations

import heapq
import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import groupby, islice

from cluster import View
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.core import cluster_version
from hexhub.domain.core.credential_sources import SOURCE_LENGTH_MAX
from hexhub.domain.core.typed_names import (
    MATCHED_MAX,
    SUGGESTIONS_MAX,
    Match,
    abbreviate,
    namesakes,
    suggest_keys,
)
from hexhub.errors import BadRequest, NotFound
from hexhub.formats.repository.download_events import (
    HistoryEntry,
    credential_identity,
    key_identity,
)
from hexhub.formats.text.plurals import pluralize
from hexhub.schema import (
    Account,
    DownloadGap,
    DownloadRecord,
    FormerUser,
    Key,
    Membership,
    Organization,
    Package,
    User,
)
from hexhub.schema.download_history import VERSION_PREFIX_LENGTH, short_digest

PAGE_SIZE = 100
PAGE_SIZE_MAX = 1000
SCANNED_MAX = 3000
"""The number of rows that one page examines. Its cursor continues the search."""
KEYS_COMPARED_MAX = 20_000
_CURSOR = re.compile(r"(\w{1,255})/([-+.\w]{1,32})/([0-9a-f]{16})", re.ASCII)
_PACKAGE = re.compile(r"([-.\w]+/)?\w+", re.ASCII)
_FULL_VERSION = re.compile(r"\d{1,20}\.\d{1,20}\.\d")
_VERSION = re.compile(r"\d[-+.\w]*", re.ASCII)

PERMANENT_LIMITS = (
    "Anonymous downloads, invalid credentials, and copies from a client's or proxy's cache are "
    "not recorded. Neither are docs, file previews, diffs, exports, and any download while the "
    "history was turned off.",
    "Downloads are buffered for a few seconds. A crash, or a stop with a full disk, loses those.",
    "The IP address is recorded once a day. The request log has the others.",
)
MOVE_LIMIT = (
    "If this package was moved, its earlier downloads have the old repository. "
    "To include them, omit the repository."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Filter:
    """The conditions of a query. An empty value matches every row."""

    package: str = ""
    """`REPOSITORY/NAME`, or `NAME` for every repository."""
    version: str = ""
    user: str = ""
    org: str = ""
    key: str = ""
    """A key's name or a credential's identity, as in the request log."""

    @property
    def owner(self) -> str:
        """The owner of the credentials, as stored."""
        if self.user:
            return Account.format_user(self.user.lower())
        return Account.format_org(self.org.lower()) if self.org else Account.UNKNOWN

    @property
    def job_source(self) -> str:
        """The source repository, if `key` has the form of a CI job's key name."""
        return self.key.rpartition(" job ")[0][:SOURCE_LENGTH_MAX].lower()

    def matches(self, row: DownloadRecord) -> bool:
        """Whether a row meets every condition. Names ignore case."""
        package = row.package.lower()
        return (
            self.owner in ("", row.owner)
            and self.version in ("", row.version)
            and self.package.lower() in ("", package, f"{row.repository.lower()}/{package}")
            and (not self.key or self.names(row.kind, row.credential, row.name))
        )

    def names(self, kind: str, id: str, name: str) -> bool:
        """Whether `key` selects a credential."""
        name = name.strip().lower()
        # The jobs of a generic issuer have no source repository.
        if kind == "publisher" and self.job_source and name in ("", self.job_source):
            return True
        typed, identity = self.key.strip().lower(), credential_identity(kind, id, name)
        return typed in (name, identity) or key_identity(typed) == identity


@dataclass(frozen=True, slots=True)
class Page:
    """A page of results. Even an empty page is the last only if `next` is None."""

    entries: list[HistoryEntry]
    next: str | None
    dropped: int
    limits: list[str]
    """Sentences that state which downloads the result cannot include."""
    match: Match
    """The releases on this page and, on the first, warnings about the filter."""
    has_current_package: bool
    """Whether an entry shows that the filter names a package that was not moved or removed."""


def search(
    view: View,
    viewer: Viewer,
    wanted: Filter,
    *,
    days: int,
    after: str = "",
    size: int = PAGE_SIZE,
    hub_wide: bool = False,
) -> Page:
    """Return the visible downloads, ordered by release. Raises BadRequest, NotFound.

    `days` is the configured retention period. A hub administrator sees every row only with
    `hub_wide`, because that role gives no access outside the administration pages.
    """
    _validate(wanted)
    accounts = _visible_accounts(view, viewer, hub_wide=hub_wide)
    if accounts is None:
        _require_known_owner(view, wanted)
    entries: list[HistoryEntry] = []
    position, cursor = _parse_cursor(after), None
    repositories = set()
    for scanned, row in enumerate(_scan(view, accounts, wanted, position)):
        if len(entries) == size or scanned == SCANNED_MAX:
            cursor = "/".join(position)
            break
        position = _position(row)
        repositories.add(row.repository.lower())
        if wanted.matches(row):
            entries.append(_entry(row))
    gaps = list(view.scan(DownloadGap))
    limits = list(_describe_limits(view, days, gaps, sees_all=accounts is None))
    repository = wanted.package.lower().rpartition("/")[0]
    if repository and (after or cursor or repositories - {repository}):
        limits.insert(0, MOVE_LIMIT)
    match = Match(
        sorted({f"{each.repository}/{each.package} {each.version}" for each in entries})[
            :MATCHED_MAX
        ]
    )
    if wanted.key and not after:
        _check_key(view, accounts, wanted, entries, match)
    if wanted.version and not (wanted.package or after or _FULL_VERSION.match(wanted.version)):
        match.warn("No release can have this version. Enter an exact one, such as 1.4.0")
    is_current = any(
        each.source == "mirrored" or view.get(Package, each.repository, each.package)
        for each in entries
    )
    return Page(entries, cursor, sum(gap.dropped for gap in gaps), limits, match, is_current)


def _check_key(
    view: View,
    accounts: list[str] | None,
    wanted: Filter,
    entries: list[HistoryEntry],
    match: Match,
) -> None:
    """A wrong name must not look like a key without downloads."""
    keys = list(islice(_visible_keys(view, accounts, wanted.owner), KEYS_COMPARED_MAX))
    selected = {key.name for key in keys if wanted.names("key", short_digest(key.lookup), key.name)}
    if wanted.key in selected:  # `_scan_package` may then read only this spelling
        selected = {wanted.key, *(each.credential_name for each in entries)}
    others = {key.name for key in keys} - selected
    if wanted.job_source:
        match.warn("The history does not distinguish the CI jobs of one source repository")
        if wanted.owner:
            match.warn("A job can download for several owners. To list all, omit the owner")
    elif not selected and not entries:
        match.warn(f"No known key matches {wanted.key[:255]}", suggest_keys(wanted.key, others))
    elif similar := namesakes(wanted.key, others):
        match.suggestions += similar[:SUGGESTIONS_MAX]
        match.warn(f"The result omits keys with a similar name: {abbreviate(similar)}")


def _visible_keys(view: View, accounts: list[str] | None, owner: str) -> Iterator[Key]:
    if accounts is None:
        return view.find(Key, "owner", owner) if owner else view.scan(Key)
    return (
        key for each in accounts if owner in ("", each) for key in view.find(Key, "owner", each)
    )


def _validate(wanted: Filter) -> None:
    """A filter that can never match must not look like a release without downloads."""
    if wanted.user and wanted.org:
        raise BadRequest("Filter by a user or by an organization, not both.")
    if wanted.package and not _PACKAGE.fullmatch(wanted.package):
        raise BadRequest("Write the package as NAME or REPOSITORY/NAME, such as acme/core.")
    if wanted.version and not _VERSION.fullmatch(wanted.version):
        raise BadRequest("Enter one exact version, such as 1.4.0, or omit it to list all versions.")


def _visible_accounts(view: View, viewer: Viewer, *, hub_wide: bool) -> list[str] | None:
    """Return the accounts whose rows the caller may see, or None for all.

    A key or token has access only through the admin API, which is unrestricted.
    """
    if viewer.is_unrestricted:
        return None
    actor = viewer.actor
    # The user is read again, because an export may outlast a role.
    user = view.get(User, actor.user.username) if actor.user else None
    if user is None or user.disabled or actor.credential is not None:
        return []
    if user.admin and hub_wide:
        return None
    memberships = view.find(Membership, "user", user.username)
    administered = (each.organization for each in memberships if each.role == "admin")
    return [Account.format_user(user.username), *map(Account.format_org, administered)]


def _require_known_owner(view: View, wanted: Filter) -> None:
    """A misspelled name must not look like an account without downloads."""
    name = Account(wanted.owner).name
    account = view.get(User, name) if wanted.user else view.get(Organization, name)
    if name and account is None and view.get(FormerUser, name) is None:
        kind = "user" if wanted.user else "organization"
        raise NotFound(f"No {kind} has this name. Check the spelling.")


def _parse_cursor(text: str) -> tuple[str, ...]:
    match = _CURSOR.fullmatch(text)
    if text and match is None:
        raise BadRequest("after must be the `next` value of the previous page.")
    return match.groups() if match else ()


def _scan(
    view: View, accounts: list[str] | None, wanted: Filter, after: tuple[str, ...]
) -> Iterator[DownloadRecord]:
    """Read the narrowest ranges that contain all matches, and only visible rows."""
    typed = wanted.package.rpartition("/")[2]
    for name in sorted({typed, typed.lower()}):  # only old upstream packages have capitals
        if not name or after[:1] == (name,):
            yield from _scan_package(view, accounts, wanted, name, after)
        elif after < (name,):
            yield from _scan_package(view, accounts, wanted, name, ())


def _scan_package(
    view: View, accounts: list[str] | None, wanted: Filter, name: str, after: tuple[str, ...]
) -> Iterator[DownloadRecord]:
    prefix = [name] if name else []
    if prefix and wanted.version:
        prefix.append(wanted.version[:VERSION_PREFIX_LENGTH])

    def find(index: str, value: str) -> Iterator[DownloadRecord]:
        start = (value, *after) if after else None
        return view.find(DownloadRecord, index, value, *prefix, after=start)

    if wanted.owner and (accounts is None or wanted.owner in accounts):
        digest = short_digest(wanted.owner, wanted.key)
        # A key may be named like an identity or a job, which must not hide those records.
        is_name = wanted.key and not (
            ":" in wanted.key or key_identity(wanted.key) or wanted.job_source
        )
        if is_name and any(view.find(DownloadRecord, "name", digest)):
            return find("name", digest)
        return find("account", wanted.owner)
    if accounts is None:
        return view.scan(DownloadRecord, *prefix, after=after or None)
    merged = heapq.merge(*(find("account", account) for account in accounts), key=_position)
    return (row for row, _ in groupby(merged))


def _position(row: DownloadRecord) -> tuple[str, ...]:
    return row.package, row.version_prefix, row.id


def _entry(row: DownloadRecord) -> HistoryEntry:
    return HistoryEntry(
        repository=row.repository,
        package=row.package,
        version=row.version,
        source="mirrored" if row.mirrored else "hosted",
        owner=row.owner,
        credential_type=row.kind,
        credential_name=row.name,
        credential_id=row.credential,
        first_day=row.first_day,
        last_day=row.last_day,
        last_ip=row.ip,
    )


def _describe_limits(
    view: View, days: int, gaps: list[DownloadGap], *, sees_all: bool
) -> Iterator[str]:
    if gaps:
        yield (
            f"Records dropped from {gaps[0].day} to {gaps[-1].day}, because a buffer or the "
            f"history was full: {sum(gap.dropped for gap in gaps):,}."
        )
    if days:
        yield f"A record expires {pluralize(days, 'day')} after its last download."
    else:
        yield "The download history is turned off (HEXHUB_DOWNLOAD_HISTORY_DAYS=0)."
    if not sees_all:
        yield (
            "You see only your own downloads and, for organizations that you administer, "
            "downloads of their packages or with their keys."
        )
    if cluster_version.predates(view, "0.6.0"):
        yield "Downloads from members that ran a release before 0.6.0 are missing."
    if len(view.members()) > 1:
        yield "A member without a quorum buffers its downloads, and loses them if it stops."
    yield from PERMANENT_LIMITS
