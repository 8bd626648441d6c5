"""The lifecycle of every table: its parents, and what happens to its rows when a parent changes.

`cascade` executes these declarations. A test rejects a table that is missing from `LIFECYCLES`.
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
from hexhub.domain.catalog import downloads
from hexhub.domain.core import objects
from hexhub.domain.projects import projects
from hexhub.domain.rules import upstream_names
from hexhub.domain.trusted_publishing import publishers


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
    """`fields` hold the key of a row in `parent`, after an optional `prefix` such as `user:`."""

    parent: type[Record]
    fields: tuple[str, ...]
    delete: Action = DELETE
    prefix: str = ""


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


@dataclass(frozen=True, slots=True)
class Standalone:
    """A table without a parent. `cleanup` states how its rows are deleted."""

    cleanup: str


Declaration: TypeAlias = ChildOf | OfPackage | Standalone


def _reserve_version(tx: Transaction, row: s.ExpiredRelease, context: Context) -> None:
    """Lock files may name an expired version, so a new owner must not reuse or restore it."""
    tx.delete(row)
    tx.put(
        s.Removed(
            repository=row.repository,
            package=row.package,
            version=row.version,
            reason="expired by a retention policy",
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
OWNED_BY_USER = ChildOf(s.User, ("owner",), prefix="user:")
EXPIRES = Standalone("deleted by a background task after it expires")
CONFIGURATION = Standalone("deleted by an administrator")
PERMANENT = Standalone("never deleted")
UPLOAD_PART = Standalone("deleted in batches once ProjectLeftover names the upload")

LIFECYCLES: Mapping[type[Record], tuple[Declaration, ...]] = {
    # Accounts
    s.User: (Standalone("deleted by accounts.delete"),),
    s.FormerUser: (PERMANENT,),
    s.TwoFactor: (OF_USER,),
    s.Link: (OF_USER,),
    # Credentials
    s.Key: (OWNED_BY_USER, ChildOf(s.Organization, ("owner",), prefix="org:")),
    s.KeyUse: (ChildOf(s.Key, ("lookup",)),),
    s.Revocations: (Standalone("deleted by a background task after its owner is deleted"),),
    s.Session: (OWNED_BY_USER,),
    s.SessionUse: (ChildOf(s.Session, ("session",)),),
    s.Token: (OWNED_BY_USER, ChildOf(s.Organization, ("owner",), prefix="org:")),
    s.DeviceCode: (OWNED_BY_USER,),
    s.AuthorizationCode: (OWNED_BY_USER,),
    s.OauthClient: (CONFIGURATION,),
    s.Issuer: (CONFIGURATION,),
    s.CiLogin: (OF_USER,),
    s.PendingSignUp: (EXPIRES,),
    s.SpentToken: (EXPIRES,),
    # SSO and SCIM
    s.Identity: (OF_USER,),
    s.UserGroups: (OF_USER,),
    s.GroupMapping: (OF_ORGANIZATION,),
    s.GroupRole: (OF_USER, OF_ORGANIZATION),
    s.SignInFailures: (Standalone("one bounded row per node"),),
    s.ScimUser: (Standalone("deleted by the directory"),),
    s.ScimGroup: (Standalone("deleted by the directory"),),
    s.ScimMember: (ChildOf(s.ScimUser, ("user",)), ChildOf(s.ScimGroup, ("group",))),
    s.ScimAccount: (OF_USER,),
    # Organizations
    s.Organization: (Standalone("deleted by organization_removal.remove"),),
    s.Membership: (OF_USER, OF_ORGANIZATION),
    s.FormerMember: (OF_USER, OF_ORGANIZATION),
    s.ExpectedMember: (OF_ORGANIZATION,),
    s.Invitation: (OF_ORGANIZATION,),
    s.Policy: (OF_ORGANIZATION,),
    s.Quota: (OF_REPOSITORY,),
    s.Rule: (OF_REPOSITORY,),
    s.Hook: (OF_ORGANIZATION,),
    # There can be too many deliveries for one transaction. They are deleted by age.
    s.Delivery: (ChildOf(s.Hook, ("organization", "hook"), delete=KEEP),),
    # Packages. Owners move before trusted publishers, which act for an owner.
    s.Package: (OF_REPOSITORY,),
    # A move copies the releases before the package switches, and deletes the originals afterward.
    s.Release: (
        OfPackage(
            revert_public=_delete_alone,
            revert_private=_delete_alone,
            remove=_delete_alone,
            move=_delete_alone,
        ),
    ),
    s.Downloads: (
        ChildOf(s.Release, ("repository", "package", "version"), delete=_delete_day),
        ChildOf(s.ExpiredRelease, ("repository", "package", "version"), delete=_delete_day),
        OfPackage(
            revert_public=_delete_day, revert_private=KEEP, remove=_delete_day, move=_move_day
        ),
    ),
    s.DownloadTotal: (
        OfPackage(revert_public=DELETE, revert_private=KEEP, remove=DELETE, move=DELETE),
    ),
    s.SecretScan: (
        ChildOf(s.Release, ("repository", "package", "version")),
        ChildOf(s.ExpiredRelease, ("repository", "package", "version")),
        # After a private revert, the remaining rows belong to expired releases.
        OfPackage(revert_public=DELETE, revert_private=KEEP, remove=DELETE, move=_move_scan),
    ),
    s.Owner: (
        OF_USER,
        ChildOf(s.Organization, ("username",)),
        OfPackage(revert_public=DELETE, revert_private=DELETE, remove=DELETE, move=_move_owner),
    ),
    s.Publisher: (
        OF_REPOSITORY,
        OfPackage(
            revert_public=_delete_publishers,
            revert_private=KEEP,
            remove=_delete_publishers,
            move=_move_publishers,
        ),
    ),
    s.PublishingRules: (
        OF_REPOSITORY,
        OfPackage(revert_public=DELETE, revert_private=KEEP, remove=DELETE, move=_merge_rules),
    ),
    s.Retention: (
        OF_REPOSITORY,
        OfPackage(revert_public=DELETE, revert_private=KEEP, remove=DELETE, move=MOVE),
    ),
    s.StagedRelease: (
        OF_REPOSITORY,
        OfPackage(
            revert_public=DELETE,
            revert_private=KEEP,
            remove=DELETE,
            move=Refuse("a release is awaiting approval: approve or reject it first"),
        ),
    ),
    s.ExpiredRelease: (
        OF_REPOSITORY,
        OfPackage(
            revert_public=_reserve_version,
            revert_private=KEEP,
            remove=DELETE,
            move=Refuse("has expired releases that can still be restored: wait up to 7 days"),
        ),
    ),
    s.Removed: (OfPackage(revert_public=KEEP, revert_private=KEEP, remove=KEEP, move=COPY),),
    s.AllowedName: (
        ChildOf(s.Organization, ("repository",), delete=_delete_organization_exception),
        OfPackage(
            revert_public=_delete_exception,
            revert_private=KEEP,
            remove=_delete_exception,
            move=_move_exception,
            name_field="name",
        ),
    ),
    s.FormerName: (PERMANENT,),
    # Projects
    s.ProjectLock: (ChildOf(s.Organization, ("organization",), delete=_delete_lock),),
    s.ProjectFindings: (ChildOf(s.ProjectLock, ("organization", "project", "ref")),),
    s.ProjectRelease: (UPLOAD_PART,),
    s.ProjectFile: (UPLOAD_PART,),
    s.ProjectLeftover: (Standalone("deleted with the last row of its upload"),),
    s.AcceptedAdvisory: (OF_ORGANIZATION,),
    s.ProjectDigest: (OF_USER,),
    # Mirror
    s.CachedFile: (Standalone("evicted by the mirror"),),
    s.CachedFileUse: (ChildOf(s.CachedFile, ("path",)),),
    s.UpstreamRemoval: (PERMANENT,),
    s.ReservedName: (CONFIGURATION,),
    s.Advisory: (Standalone("replaced by advisory imports"),),
    # Operations
    s.AuditRecord: (PERMANENT,),
    s.Mail: (EXPIRES,),
    s.Job: (EXPIRES,),
    s.PendingOperation: (Standalone("deleted by the operation's last batch"),),
    s.OperationLock: (Standalone("deleted by the operation's last batch"),),
    s.KnownNetwork: (CONFIGURATION,),
    s.Setting: (CONFIGURATION,),
    s.ShortUrl: (PERMANENT,),
    # hub.yaml
    s.ApplyStep: (Standalone("deleted once applied, or an hour after it is abandoned"),),
    s.SetUpPart: (Standalone("deleted when the apply completes or is abandoned"),),
    s.SetUpChange: (Standalone("deleted when the apply completes"),),
    s.AppliedFile: (Standalone("the history of applied files"),),
    s.AppliedPart: (Standalone("deleted by apply --prune"),),
}
