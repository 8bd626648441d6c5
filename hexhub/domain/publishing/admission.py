"""The admission check that every tarball and docs archive passes before it is served.

`CHECKS` states which rule applies to which action. Callers authorize the user, call `check` and
write the rows in one transaction. The order of checks and the messages that hex.pm also has are a
contract: docs/contributing/protocol/api.md#publishing.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Flag, auto

from cluster import View
from hexhub.domain.catalog import public_packages, publishing_rules, quotas, resolver
from hexhub.domain.core import provenance, validation
from hexhub.domain.core.actors import Actor
from hexhub.domain.operations import locks
from hexhub.domain.publishing import candidates, private_names, secret_scans
from hexhub.domain.rules import upstream_names
from hexhub.errors import Forbidden, Invalid
from hexhub.schema import (
    PUBLIC,
    ExpiredRelease,
    Organization,
    Package,
    Provenance,
    Release,
    Removed,
    Requirement,
    SecretScan,
    StagedRelease,
)

RELEASE_WINDOW = timedelta(hours=1)
PACKAGE_WINDOW = timedelta(hours=24)


class Action(Flag):
    """A way for content to enter a repository. `DOCS` covers both upload and approval of docs."""

    PUBLISH = auto()
    REPEAT = auto()
    """An upload of the content that its version already has. It changes nothing."""
    APPROVE = auto()
    IMPORT = auto()
    RESTORE = auto()
    DOCS = auto()
    IMPORT_DOCS = auto()


@dataclass(frozen=True, slots=True)
class Settings:
    """The node's `DEPENDENCY_CHECK` and `SECRET_SCAN` settings."""

    dependency_check: str = "off"
    secret_scan: str = "off"
    protects_private_names: bool = True
    """False only in test mode, because Hex's suite publishes one name privately and publicly."""


@dataclass(frozen=True, slots=True)
class UpstreamLookup:
    """The result of looking up a release's names at the upstream.

    `clash`: whether the upstream has the package name (`none`, `exists` or `unchecked`).
    `lacks`: the dependencies that the upstream does not have.
    `replaces_original`: whether this fork would replace a different release in rebar3 projects.
    """

    clash: str = "none"
    lacks: frozenset[str] = frozenset()
    replaces_original: bool = False


NO_UPSTREAM = UpstreamLookup()
NO_SETTINGS = Settings()
"""For actions whose checks read no setting: imports and docs."""


@dataclass(frozen=True, slots=True)
class Submission:
    """A release as it would be served. `sources` has the provenance of each new archive."""

    action: Action
    release: Release
    now: datetime
    settings: Settings = NO_SETTINGS
    sources: tuple[Provenance | None, ...] = ()
    scan: SecretScan | None = None
    replace: bool = False
    upstream: UpstreamLookup = NO_UPSTREAM
    publisher: Actor | None = None
    owner: str | None = None
    """The organization that is to own a new public package."""
    allows_public: bool = False
    """Whether an administrator named the public repository as the target of this import."""


def check(view: View, submission: Submission) -> None:
    """Apply every rule for the submission's action. Raises Forbidden, Invalid, Locked."""
    package = view.get(Package, submission.release.repository, submission.release.package)
    for rule, actions in CHECKS:
        if submission.action in actions:
            rule(view, submission, package)


def bypassed_by_import(view: View, repository: str, name: str, settings: Settings) -> list[str]:
    """The active protections that an operator's import overrides, for the audit log."""
    mode = publishing_rules.secret_scan(view, repository, name, settings.secret_scan)
    active = {
        "approvals": publishing_rules.approvals(view, repository, name) > 0,
        "trusted_only": publishing_rules.trusted_only(view, repository, name),
        "secret_scan": mode == "block",
    }
    return [protection for protection, enabled in active.items() if enabled]


def require_mutable(
    view: View, package: Package, release: Release, verb: str, now: datetime
) -> None:
    """Raise Invalid unless a release may still be replaced (`modify`) or reverted (`delete`)."""
    repository = package.repository
    if repository != PUBLIC and not publishing_rules.get_rules(view, repository).immutable_releases:
        return
    # An imported release is in lock files already, however new it is here.
    is_imported = release.provenance is None and release.publisher is not None
    is_new = (
        now - release.created_at <= RELEASE_WINDOW or now - package.created_at <= PACKAGE_WINDOW
    )
    if is_new and not is_imported:
        return
    message = f"can only {verb} a release up to one hour after publication"
    if repository != PUBLIC:
        message += (
            f"{', and never an imported one' * is_imported}, because {repository} has the "
            'publishing rule "immutable releases". Publish a new version, or retire this one'
        )
    raise Invalid({"inserted_at": message})


def _check_trusted_publisher(view: View, submission: Submission, package: Package | None) -> None:
    release = submission.release
    if package is None and release.repository == PUBLIC:
        return  # A CI job cannot create a public package, so the first release is always manual.
    if publishing_rules.trusted_only(view, release.repository, release.package) and not all(
        source is not None and source.kind == provenance.CI for source in submission.sources
    ):
        content = "documentation" if submission.action is Action.DOCS else "releases"
        raise Forbidden(f"{release.package} accepts {content} from its trusted publishers only")


def _check_client_limits(view: View, submission: Submission, _: Package | None) -> None:
    """A release becomes immutable, so its locked builds would fail after a client upgrade."""
    release = submission.release
    if release.unpack_problem:
        advice = (
            "Newer Hex clients cannot unpack such a package: change its files, and publish again"
        )
        raise Invalid({"tar": f"{release.unpack_problem}. {advice}"})
    if problem := candidates.app_problem(release.app):
        raise Invalid({"meta": {"app": problem}})


def _check_new_name(view: View, submission: Submission, package: Package | None) -> None:
    if package is None:
        repository, name = submission.release.repository, submission.release.package
        validation.check({"name": validation.new_package_name(name, repository)})
        upstream_names.check_new(view, repository, name, submission.upstream.clash)


def _check_fork_version(view: View, submission: Submission, _: Package | None) -> None:
    if submission.upstream.replaces_original:
        release = submission.release
        suffixed = f"{release.version}-{release.repository.replace('_', '-')}.1"
        problem = "is also a public release, and rebar3 builds that have locked it would fail"
        advice = f"Add a suffix, as in {suffixed}, or give an unrelated package another version"
        raise Invalid({"version": f"{problem}. {advice}"})


def _check_not_private(view: View, submission: Submission, _: Package | None) -> None:
    release, publisher = submission.release, submission.publisher
    is_checked = release.repository == PUBLIC and submission.settings.protects_private_names
    if is_checked and publisher is not None:
        private_names.check_public_release(view, publisher, release.package)


def _check_not_reserved(view: View, submission: Submission, _: Package | None) -> None:
    release = submission.release
    if view.get(Removed, release.repository, release.package, "") is not None:
        raise Invalid({"name": "is reserved"})
    locks.require_free(view, locks.publishing(release.repository, release.package))
    key = (release.repository, release.package, release.version)
    expired = submission.action is not Action.RESTORE and view.get(ExpiredRelease, *key) is not None
    if expired or view.get(Removed, *key) is not None:
        raise Invalid({"version": "is reserved"})


def _check_dependencies(view: View, submission: Submission, _: Package | None) -> None:
    problems = {
        requirement.package: problem
        for requirement in submission.release.requirements
        if (problem := _dependency_problem(view, submission, requirement))
    }
    if problems:
        raise Invalid({"requirements": problems})


def _dependency_problem(view: View, submission: Submission, requirement: Requirement) -> str | None:
    own = (submission.release.repository, submission.release.package)
    repository, name = requirement.repository, requirement.package
    approving = submission.action is Action.APPROVE
    must_exist = _must_be_hosted(view, submission, requirement)
    if (repository, name) == own or not (must_exist or approving):
        return None
    if view.get(Package, repository, name) is not None:
        return _version_problem(view, submission, requirement) if approving else None
    if view.count(StagedRelease, repository, name):
        if approving:
            return f"{repository}/{name} is also awaiting approval: approve it first"
        if publishing_rules.approvals(view, *own):
            return None  # This release will be staged too, and is checked again at approval.
    return f'package does not exist in repository "{repository}"' if must_exist else None


def _version_problem(view: View, submission: Submission, requirement: Requirement) -> str | None:
    """Why mix could not resolve a required dependency on a package of this hub, or None."""
    repository, name, wanted = requirement.repository, requirement.package, requirement.requirement
    versions = resolver.for_package(view, repository, name, submission.now)
    # Rules are ignored: a cooldown hides the dependency for no longer than its dependent.
    if requirement.optional or versions.select(wanted, among=resolver.is_published):
        return None
    for row in view.scan(StagedRelease, repository, name):
        if resolver.satisfies(wanted, row.version):
            return f"{repository}/{name} {row.version} is also awaiting approval: approve it first"
    if not _must_be_hosted(view, submission, requirement):
        return None
    return f"no release of {repository}/{name} matches {wanted}: publish or restore one first"


def _must_be_hosted(view: View, submission: Submission, requirement: Requirement) -> bool:
    """Whether `DEPENDENCY_CHECK` requires this dependency to be published on this hub."""
    mode = submission.settings.dependency_check
    if mode != "upstream":
        return mode == "own"
    if requirement.repository == PUBLIC:
        return requirement.package in submission.upstream.lacks
    return view.get(Organization, requirement.repository) is not None


def _check_replacement(view: View, submission: Submission, package: Package | None) -> None:
    release = submission.release
    earlier = view.get(Release, release.repository, release.package, release.version)
    if package is None or earlier is None:
        return
    require_mutable(view, package, earlier, "modify", submission.now)
    if not submission.replace:
        raise Invalid(
            {"inserted_at": "must include the --replace flag to update an existing release"}
        )


def _check_quota(view: View, submission: Submission, package: Package | None) -> None:
    release = submission.release
    earlier = view.get(Release, release.repository, release.package, release.version)
    growth = release.size - (earlier.size if earlier else 0)
    if package is None and not submission.allows_public:
        public_packages.check_new(view, release.repository, release.package)
    quotas.check(view, release.repository, size=growth, new_package=package is None)


def _check_secrets(view: View, submission: Submission, _: Package | None) -> None:
    release, scan, default = submission.release, submission.scan, submission.settings.secret_scan
    mode = publishing_rules.secret_scan(
        view, release.repository, release.package, default, submission.owner
    )
    found = scan.found if scan is not None else ()
    # A hash match has no false positives. A restore repeats no scan, so its key may be revoked.
    has_key = submission.action is not Action.RESTORE and any(each.key for each in found)
    if has_key or (found and mode == "block"):
        raise Invalid({"files": secret_scans.blocked_message(found)})
    if mode == "block" and (scan is None or scan.why_not) and submission.action is Action.APPROVE:
        raise Invalid(
            {"files": "were not scanned for secrets, which is now required: publish again"}
        )


_NEW_TARBALL = Action.PUBLISH | Action.APPROVE | Action.IMPORT

CHECKS: tuple[tuple[Callable[[View, Submission, Package | None], None], Action], ...] = (
    (_check_trusted_publisher, Action.PUBLISH | Action.REPEAT | Action.APPROVE | Action.DOCS),
    (_check_not_private, Action.PUBLISH),
    (_check_client_limits, Action.PUBLISH),
    (_check_new_name, _NEW_TARBALL),
    (_check_fork_version, Action.PUBLISH),
    (_check_not_reserved, _NEW_TARBALL | Action.RESTORE | Action.DOCS | Action.IMPORT_DOCS),
    # The dependencies of an imported release may be imported later, or never.
    (_check_dependencies, Action.PUBLISH | Action.APPROVE),
    (_check_replacement, _NEW_TARBALL | Action.RESTORE),
    (_check_quota, _NEW_TARBALL | Action.RESTORE),
    (_check_secrets, Action.PUBLISH | Action.APPROVE | Action.RESTORE),
)
