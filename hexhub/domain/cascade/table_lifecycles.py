"""The lifecycle of every table: its bound, its parents, and the effect of a parent's change.

`cascade` executes these declarations. Tests reject a table that is missing from `LIFECYCLES` or has
no bound.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, auto
from typing import Any, TypeAlias

import msgspec

from cluster import Record, Transaction
from hexhub import schema as s
from hexhub.domain.accounts import invitations
from hexhub.domain.cascade.table_bounds import Accumulates, AtMost, Bound, Expires, Managed
from hexhub.domain.catalog import downloads
from hexhub.domain.core import objects
from hexhub.domain.operations import sources, upstreams
from hexhub.domain.projects import accepted_advisories, projects
from hexhub.domain.rules import policies, upstream_names
from hexhub.domain.trusted_publishing import issuers, publishers


class Effect(Enum):
    DELETE = auto()
    """Delete the row and, recursively, its children."""
    KEEP = auto()
    MOVE = auto()
    """Move the row to the target repository."""
    COPY = auto()
    """Keep the row, and add it to the target repository unless that has one."""


DELETE, KEEP, MOVE, COPY = Effect


@dataclass(frozen=True, slots=True)
class Refuse:
    """Refuse to move a package while the source or target repository has such a row."""

    message: str


@dataclass(frozen=True, slots=True)
class Context:
    """The time of a change and, for a move, its target repository."""

    now: datetime
    target: str = ""


Action: TypeAlias = Effect | Refuse | Callable[[Transaction, Any, Context], None]


@dataclass(frozen=True, slots=True)
class ChildOf:
    """`fields` hold the key of a row in `parent`, as `format_key` writes it."""

    parent: type[Record]
    fields: tuple[str, ...]
    delete: Action = DELETE
    format_key: Callable[[str], str] = str


@dataclass(frozen=True, slots=True, kw_only=True)
class OfPackage:
    """Rows that belong to a package name.

    `revert_public` and `revert_private` apply when the last release is reverted. Anyone may then
    take a public name, whereas a private name still belongs to its organization.
    """

    revert_public: Action
    revert_private: Action
    remove: Action
    move: Action
    name_field: str = "package"


Declaration: TypeAlias = Bound | ChildOf | OfPackage


def _reserve_version(tx: Transaction, row: s.ExpiredRelease, context: Context) -> None:
    """Lock files may name an expired version, so a new owner must not reuse or restore it."""
    tx.delete(row)
    tx.put(
        s.Removed(
            repository=row.repository,
            package=row.package,
            version=row.version,
            reason=s.EXPIRY_REASON,
            objects=objects.erasable_checksums(row),
            removed_at=context.now,
        )
    )


def _move_owner(tx: Transaction, row: s.Owner, context: Context) -> None:
    """Only members of an organization can own its packages."""
    tx.delete(row)
    if context.target == s.PUBLIC or tx.get(s.Membership, context.target, row.username):
        tx.put(msgspec.structs.replace(row, repository=context.target))


def _merge_rules(tx: Transaction, row: s.PublishingRules, context: Context) -> None:
    """A move must not weaken the protections that the target has for this name."""
    tx.delete(row)
    existing = tx.get(s.PublishingRules, context.target, row.package) or row
    tx.put(
        msgspec.structs.replace(
            row,
            repository=context.target,
            approvals=max(row.approvals, existing.approvals),
            trusted_only=row.trusted_only or existing.trusted_only,
            require_ci_mapping=row.require_ci_mapping or existing.require_ci_mapping,
            lower_to=None,
            agreed=(),
        )
    )


def _delete_publishers(tx: Transaction, row: s.Publisher, context: Context) -> None:
    publishers.delete_all(tx, row.repository, row.package, context.now)


def _move_publishers(tx: Transaction, row: s.Publisher, context: Context) -> None:
    publishers.move(tx, row.repository, row.package, context.target, context.now)


def _delete_alone(tx: Transaction, row: s.Release, context: Context) -> None:
    """The children of a release belong to its package too, and follow their own declaration."""
    tx.delete(row)


def _move_scan(tx: Transaction, row: s.SecretScan, context: Context) -> None:
    """The release may have been replaced and scanned again in the target."""
    tx.delete(row)
    if tx.get(s.SecretScan, context.target, row.package, row.version) is None:
        tx.put(msgspec.structs.replace(row, repository=context.target))


def _delete_day(tx: Transaction, row: s.Downloads, context: Context) -> None:
    downloads.delete_day(tx, row)


def _move_day(tx: Transaction, row: s.Downloads, context: Context) -> None:
    downloads.move_day(tx, row, context.target)


def _delete_exception(tx: Transaction, row: s.AllowedName, context: Context) -> None:
    upstream_names.delete_exception(tx, row)


def _delete_organization_exception(tx: Transaction, row: s.AllowedName, context: Context) -> None:
    upstream_names.delete_organization_exception(tx, row)


def _move_exception(tx: Transaction, row: s.AllowedName, context: Context) -> None:
    upstream_names.move_exception(tx, row, context.target)


def _delete_lock(tx: Transaction, row: s.ProjectLock, context: Context) -> None:
    projects.delete_lock(tx, row, context.now)


OF_USER = ChildOf(s.User, ("username",))
OF_ORGANIZATION = ChildOf(s.Organization, ("organization",))
OF_REPOSITORY = ChildOf(s.Organization, ("repository",))
OWNED_BY_USER = ChildOf(s.User, ("owner",), format_key=s.Account.format_user)
OWNED_BY_ORGANIZATION = ChildOf(s.Organization, ("owner",), format_key=s.Account.format_org)
ONE_PER_USER = AtMost(1, per=s.User)
BY_USERS = Managed("users")
BY_ADMINISTRATORS = Managed("administrators")
BY_DIRECTORY = Managed("the identity provider")
AFTER_EXPIRY = Expires("expired_rows", "an hour after it expires")
UPLOAD_PART = Expires("project_cleanup", "once its upload is replaced or abandoned")
WHEN_FINISHED = Expires("operations", "when its operation ends")
WHEN_APPLIED = Expires("hub_config_resume", "once it is applied, or an hour after it is abandoned")

LIFECYCLES: Mapping[type[Record], tuple[Declaration, ...]] = {
    # Accounts
    s.User: (BY_ADMINISTRATORS,),
    s.FormerUser: (Accumulates("a deleted user or organization"),),
    s.TwoFactor: (ONE_PER_USER, OF_USER),
    s.Link: (AFTER_EXPIRY, OF_USER),
    # Credentials
    s.Key: (
        Expires("expired_rows", "an hour after a job key ends, and 90 days after any other"),
        OWNED_BY_USER,
        OWNED_BY_ORGANIZATION,
    ),
    s.KeyUse: (AtMost(1, per=s.Key), ChildOf(s.Key, ("lookup",))),
    s.Revocations: (Expires("pending_revocations", "after its owner is deleted"),),
    s.Session: (AFTER_EXPIRY, OWNED_BY_USER),
    s.SessionUse: (AtMost(1, per=s.Session), ChildOf(s.Session, ("session",))),
    s.Token: (AFTER_EXPIRY, OWNED_BY_USER, OWNED_BY_ORGANIZATION),
    s.DeviceCode: (AFTER_EXPIRY, OWNED_BY_USER),
    s.AuthorizationCode: (AFTER_EXPIRY, OWNED_BY_USER),
    s.OauthClient: (BY_ADMINISTRATORS,),
    s.Issuer: (AtMost(issuers.ISSUERS_MAX),),
    s.CiLogin: (BY_ADMINISTRATORS, OF_USER),
    s.PendingSignUp: (AFTER_EXPIRY,),
    s.SpentToken: (AFTER_EXPIRY,),
    # SSO and SCIM
    s.Identity: (BY_USERS, OF_USER),
    s.SsoBlock: (ONE_PER_USER, OF_USER),
    s.SsoExemption: (BY_ADMINISTRATORS, OF_USER),
    s.SsoReminder: (ONE_PER_USER, OF_USER),
    s.UserGroups: (AtMost(3, per=s.User), OF_USER),
    s.GroupMapping: (BY_ADMINISTRATORS, OF_ORGANIZATION),
    s.GroupRole: (BY_ADMINISTRATORS, OF_USER, OF_ORGANIZATION),
    s.SignInFailures: (Accumulates("a node name that recorded a failed sign-in"),),
    s.ScimUser: (BY_DIRECTORY,),
    s.ScimGroup: (BY_DIRECTORY,),
    s.ScimMember: (BY_DIRECTORY, ChildOf(s.ScimUser, ("user",)), ChildOf(s.ScimGroup, ("group",))),
    s.ScimAccount: (BY_DIRECTORY, OF_USER),
    # Organizations
    s.Organization: (BY_ADMINISTRATORS,),
    s.Membership: (BY_ADMINISTRATORS, OF_USER, OF_ORGANIZATION),
    s.FormerMember: (Expires("group_roles", "after 7 days"), OF_USER, OF_ORGANIZATION),
    s.ExpectedMember: (BY_ADMINISTRATORS, OF_ORGANIZATION),
    s.Invitation: (AtMost(invitations.INVITATIONS_MAX, per=s.Organization), OF_ORGANIZATION),
    s.Policy: (AtMost(policies.POLICIES_MAX, per=s.Organization), OF_ORGANIZATION),
    s.Quota: (BY_ADMINISTRATORS, OF_REPOSITORY),
    s.Rule: (BY_ADMINISTRATORS, OF_REPOSITORY, ChildOf(s.NamedUpstream, ("repository",))),
    s.Hook: (BY_ADMINISTRATORS, OF_ORGANIZATION),
    # There can be too many deliveries for one transaction. They are deleted by age.
    s.Delivery: (
        Expires("webhook_cleanup", "after 7 days"),
        ChildOf(s.Hook, ("organization", "hook"), delete=KEEP),
    ),
    # Packages. Owners move before trusted publishers, which act for an owner.
    s.Package: (BY_USERS, OF_REPOSITORY),
    # A move copies the releases before the package switches, and deletes the originals afterward.
    s.Release: (
        Managed("users and retention policies"),
        OfPackage(
            revert_public=_delete_alone,
            revert_private=_delete_alone,
            remove=_delete_alone,
            move=_delete_alone,
        ),
    ),
    s.Downloads: (
        Accumulates("a day on which a release is downloaded"),
        ChildOf(s.Release, ("repository", "package", "version"), delete=_delete_day),
        ChildOf(s.ExpiredRelease, ("repository", "package", "version"), delete=_delete_day),
        OfPackage(
            revert_public=_delete_day, revert_private=KEEP, remove=_delete_day, move=_move_day
        ),
    ),
    s.DownloadTotal: (
        AtMost(1, per=s.Release),
        OfPackage(revert_public=DELETE, revert_private=KEEP, remove=DELETE, move=DELETE),
    ),
    s.DailyUsage: (Expires("daily_usage", "after 30 days"),),
    # The history has no parents: it is evidence about deleted keys, accounts and releases too.
    s.DownloadRecord: (Expires("download_history_cleanup", "by default after 90 unused days"),),
    s.DownloadGap: (Expires("download_history_cleanup", "with the records of its day"),),
    s.SecretScan: (
        AtMost(1, per=s.Release),
        ChildOf(s.Release, ("repository", "package", "version")),
        ChildOf(s.ExpiredRelease, ("repository", "package", "version")),
        # After a private revert, the remaining rows belong to expired releases.
        OfPackage(revert_public=DELETE, revert_private=KEEP, remove=DELETE, move=_move_scan),
    ),
    s.Owner: (
        BY_USERS,
        OF_USER,
        ChildOf(s.Organization, ("username",)),
        OfPackage(revert_public=DELETE, revert_private=DELETE, remove=DELETE, move=_move_owner),
    ),
    s.Publisher: (
        BY_USERS,
        OF_REPOSITORY,
        OfPackage(
            revert_public=_delete_publishers,
            revert_private=KEEP,
            remove=_delete_publishers,
            move=_move_publishers,
        ),
    ),
    s.PublishingRules: (
        BY_USERS,
        OF_REPOSITORY,
        OfPackage(revert_public=DELETE, revert_private=KEEP, remove=DELETE, move=_merge_rules),
    ),
    s.Retention: (
        BY_USERS,
        OF_REPOSITORY,
        OfPackage(revert_public=DELETE, revert_private=KEEP, remove=DELETE, move=MOVE),
    ),
    s.StagedRelease: (
        Expires("expired_rows", "after 30 days"),
        OF_REPOSITORY,
        OfPackage(
            revert_public=DELETE,
            revert_private=KEEP,
            remove=DELETE,
            move=Refuse("a release is awaiting approval: approve or reject it first"),
        ),
    ),
    s.StagedResult: (
        Expires("expired_rows", "after 7 days"),
        OF_REPOSITORY,
        OfPackage(revert_public=DELETE, revert_private=KEEP, remove=DELETE, move=DELETE),
    ),
    s.ExpiredRelease: (
        Expires("expired_rows", "after 7 days"),
        OF_REPOSITORY,
        OfPackage(
            revert_public=_reserve_version,
            revert_private=KEEP,
            remove=DELETE,
            move=Refuse("has expired releases that can still be restored: wait up to 7 days"),
        ),
    ),
    s.Removed: (
        Accumulates("a removed package, or a removed or expired release"),
        OfPackage(revert_public=KEEP, revert_private=KEEP, remove=KEEP, move=COPY),
    ),
    s.ImportedPackage: (
        Accumulates("a package in an imported export"),
        OfPackage(revert_public=KEEP, revert_private=KEEP, remove=KEEP, move=KEEP),
    ),
    s.ImportedRelease: (
        Accumulates("a release in an imported export"),
        OfPackage(revert_public=KEEP, revert_private=KEEP, remove=KEEP, move=KEEP),
    ),
    s.AllowedName: (
        BY_ADMINISTRATORS,
        ChildOf(s.Organization, ("repository",), delete=_delete_organization_exception),
        OfPackage(
            revert_public=_delete_exception,
            revert_private=KEEP,
            remove=_delete_exception,
            move=_move_exception,
            name_field="name",
        ),
    ),
    s.FormerName: (Accumulates("a name whose last package is deleted"),),
    # Projects
    s.ProjectLock: (
        Expires("project_cleanup", "90 days after the last upload, except a main branch or a tag"),
        ChildOf(s.Organization, ("organization",), delete=_delete_lock),
    ),
    s.ProjectFindings: (
        AtMost(1, per=s.ProjectLock),
        ChildOf(s.ProjectLock, ("organization", "project", "ref")),
    ),
    s.ProjectRelease: (UPLOAD_PART,),
    s.ProjectFile: (UPLOAD_PART,),
    s.ProjectLeftover: (Expires("project_cleanup", "with the last row of its upload"),),
    s.AcceptedAdvisory: (
        AtMost(accepted_advisories.PER_ORGANIZATION_MAX, per=s.Organization),
        OF_ORGANIZATION,
    ),
    s.ProjectDigest: (ONE_PER_USER, OF_USER),
    # Mirror
    # An organization cannot be deleted while it has an upstream, whose cache may be irreplaceable.
    s.NamedUpstream: (
        AtMost(upstreams.UPSTREAMS_MAX),
        ChildOf(s.Organization, ("organization",), delete=KEEP),
    ),
    s.CachedFile: (Accumulates("a file that the mirror caches, unless it has a quota"),),
    s.CachedFileUse: (AtMost(1, per=s.CachedFile), ChildOf(s.CachedFile, ("path",))),
    s.FillFailure: (Managed("the complete mirror, for each listed file that it lacks"),),
    s.DiscardedFill: (Expires("mirror_read_ahead", "after 30 days"),),
    s.AbsentFile: (Accumulates("a listed file that a transfer lacked, or that was evicted"),),
    s.MirrorTransfer: (Accumulates("an imported export of a complete mirror"),),
    s.PrefetchedFile: (Accumulates("a file that an operator prefetches"),),
    s.UpstreamRemoval: (Accumulates("a release that an upstream removes"),),
    s.ReleaseFacts: (Accumulates("a used upstream release with an advisory or a checked license"),),
    s.AllowedSource: (AtMost(sources.SOURCES_MAX),),
    s.SourceFile: (Accumulates("a file from an allowed source"),),
    s.SourceRepository: (Accumulates("a Git repository from an allowed source"),),
    s.ReservedName: (BY_ADMINISTRATORS,),
    s.Advisory: (Managed("advisory imports"),),
    # Operations
    s.AuditRecord: (Accumulates("an audited action"),),
    s.Mail: (Expires("email_cleanup", "after 30 days"),),
    s.Job: (Managed("each new job, which deletes those beyond jobs.HISTORY_MAX"),),
    s.PendingOperation: (WHEN_FINISHED,),
    s.OperationLock: (WHEN_FINISHED,),
    s.KnownNetwork: (BY_ADMINISTRATORS,),
    s.Setting: (Managed("the code, under fixed names"),),
    s.MemberSettings: (Expires("member_settings", "when its member has left"),),
    s.ShortUrl: (Expires("expired_rows", "once newer rows fill short_urls.TABLE_SIZE_MAX"),),
    # hub.yaml
    s.ApplyStep: (WHEN_APPLIED,),
    s.SetUpPart: (WHEN_APPLIED,),
    s.SetUpChange: (WHEN_APPLIED,),
    s.AppliedFile: (Managed("each apply, which deletes those beyond applied_files.KEPT_MAX"),),
    s.AppliedPart: (Managed("apply --prune"),),
}
