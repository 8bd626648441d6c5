"""Releases: publish, show, revert."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date

from aiohttp.web import StreamResponse

from hexhub.actions import secret_scanning
from hexhub.derived.table_scans import read_in_thread
from hexhub.domain.accounts import permissions
from hexhub.domain.catalog import downloads, owners, public_packages
from hexhub.domain.core import validation
from hexhub.domain.operations import upstreams
from hexhub.domain.publishing import (
    admission,
    approvals,
    candidates,
    forks,
    private_names,
    releases,
    requirements,
)
from hexhub.domain.publishing.candidates import Candidate
from hexhub.domain.trusted_publishing import publishers
from hexhub.errors import Invalid
from hexhub.formats.configuration.rate_limits import PUBLISH
from hexhub.formats.packages.tarball import Tarball
from hexhub.http import bodies, otp, responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sandbox.secret_scan.scanner import ScanResult
from hexhub.schema import PUBLIC, Package
from hexhub.sites.api import access, approvals as api_approvals, render, upstream
from hexhub.sites.api.packages import cache_scope
from hexhub.sites.api.pipeline import api, known_package, repository
from hexhub.sites.api.uploads import UploadedPackage, find_equivalents
from hexhub.sites.shared.content import attestations
from hexhub.storage import Spooled
from hexhub.storage.unpacked import MANY_FILES

WARNINGS_SHOWN = 3

routes = Routes(api)


@routes.get("/packages/{name}/releases/{version}", allow=access.READER)
@routes.get("/repos/{repository}/packages/{name}/releases/{version}", allow=access.READER)
@upstream.fallback(upstream.release_path)
async def show(call: Call) -> StreamResponse:
    """One release, with its downloads as a sum or a series."""
    path = call.path
    with call.hub.store.view() as view:
        release = releases.find(view, call.viewer, repository(call), path["name"], path["version"])
        by = call.parameter("downloads")
        counted: object = downloads.of_release(view, release, call.now.date())
        if by in ("day", "month"):
            counted = downloads.series(
                view,
                release,
                by=str(by),
                after=_date(call.parameter("downloads_after")),
                before=_date(call.parameter("downloads_before")),
                today=call.now.date(),
            )
        value = render.release_show(call.hub, view, call.viewer, release, counted)
    return responses.resource(
        call,
        value,
        cache=cache_scope(call, release.repository),
        conditional=True,
        modified=release.updated_at,
    )


@routes.get("/packages/{name}/releases/{version}/provenance", allow=access.READER)
@routes.get(
    "/repos/{repository}/packages/{name}/releases/{version}/provenance", allow=access.READER
)
async def provenance(call: Call) -> StreamResponse:
    """Return a release's signed provenance attestation."""
    path = call.path
    with call.hub.store.view() as view:
        release = releases.find(view, call.viewer, repository(call), path["name"], path["version"])
    return await attestations.attestation_response(call.hub, release)


def _date(value: object) -> date | None:
    try:
        return date.fromisoformat(str(value))
    except ValueError:
        return None


@routes.post("/packages/{name}/releases", allow=access.RELEASER, group=PUBLISH)
@routes.post("/repos/{repository}/packages/{name}/releases", allow=access.RELEASER, group=PUBLISH)
async def publish_named(call: Call) -> StreamResponse:
    """Publish a release of the package in the path. Authorizes before reading the body."""
    with call.hub.store.view() as view:
        permissions.require_owner(
            view, call.actor, repository(call), call.path["name"], "maintainer"
        )
    async with bodies.spool_upload(call) as spooled:
        reading = UploadedPackage(call, spooled)
        read = await reading.parse_all()
        if read.metadata.get("name") != call.path["name"]:
            raise Invalid({"name": "metadata does not match package name"})
        known = known_package(call, call.path["name"])
        candidate = _check_candidate(call, read, new=known is None)
        return await _publish(call, spooled, candidate, read, reading.scanned)


@routes.post("/publish", allow=access.UPLOADER, group=PUBLISH)
@routes.post("/repos/{repository}/publish", allow=access.UPLOADER, group=PUBLISH)
async def publish(call: Call) -> StreamResponse:
    """Publish a release of the package that the tarball names (Hex 2.2 and older, Gleam)."""
    async with bodies.spool_upload(call) as spooled:
        reading = UploadedPackage(call, spooled)
        first = await reading.metadata()
        permissions.require_credentials(call.actor)
        name = str(first.metadata.get("name"))
        call.actor = call.actor.acting_on(repository(call), name)
        permissions.require_verified(call.actor)
        if validation.package_name(name) not in (None, validation.RESERVED):
            permissions.require_write(call.actor, releases=True)
            raise Invalid(
                {"name": validation.package_name(first.metadata.get("name")) or validation.BLANK}
            )
        known = known_package(call, name)
        with call.hub.store.view() as view:
            publishers.require_not_stopped(view, call.actor, repository(call), name, call.now)
        permissions.require_write(
            call.actor, known, publishes=f"{repository(call)}/{name}", releases=True
        )
        otp.check_write(call)
        with call.hub.store.view() as view:
            permissions.require_owner(view, call.actor, repository(call), name, "maintainer")
        whole = await reading.parse_all()
        candidate = _check_candidate(call, whole, new=known is None)
        return await _publish(call, spooled, candidate, whole, reading.scanned)


async def _publish(
    call: Call,
    spooled: Spooled,
    candidate: Candidate,
    read: Tarball,
    scanned: ScanResult | None,
) -> StreamResponse:
    """Store the tarball, then commit the release, so that no row refers to a missing file.

    The rules are checked before both steps, so a rejected publish leaves nothing behind.
    """
    hub, given = call.hub, call.parameter("owner")
    owner = None if given is None else str(given)
    if candidate.unqualified_requirements:
        # Before the upstream lookup, which must not see the names of private packages.
        with hub.store.view() as view:
            candidate = requirements.resolve(view, repository(call), candidate)
    with hub.store.view() as view:
        organization = owners.first_organization(
            view, call.actor, repository(call), candidate.name, owner
        )
        stored = approvals.list_tarballs(view, repository(call), candidate.name, candidate.version)
    storing = secret_scanning.ScannedUpload(
        hub,
        repository(call),
        candidate,
        spooled,
        call.actor.name or "",
        scanned,
        organization,
    )
    replaces = call.parameter("replace") in (True, "true")
    may_be_repacked = not replaces and spooled.checksum not in stored
    published = None
    if may_be_repacked and (equivalents := await find_equivalents(call, spooled, stored)):
        repeat = (call.actor, repository(call), candidate, equivalents, call.now)
        is_scanned = storing.search is not None
        published = await hub.store.transact(approvals.repeat, *repeat, is_scanned=is_scanned)
    if published is None:
        arguments = (
            call.origin,
            repository(call),
            candidate,
            replaces,
            hub.admission_settings,
            call.now,
            await _look_up_upstream(call, candidate, read),
        )
        published = await hub.store.transact_after(
            storing.store, approvals.publish, *arguments, search=storing.search, owner=owner
        )
    release = (
        published.row.release if isinstance(published, approvals.Staged) else published.release
    )
    unsatisfied = None
    if any(each.repository == release.repository for each in release.requirements):
        # This reads every release of each sibling.
        unsatisfied = await read_in_thread(hub.store, requirements.find_unsatisfied, release)
    if isinstance(published, approvals.Staged):
        warnings = "; ".join(filter(None, (storing.message(), unsatisfied)))
        return api_approvals.publish_response(call, published, warnings)
    if (found := storing.message()) is not None:
        call.message = responses.quoted_message(found)
    if read.warnings and call.message is None:
        call.message = responses.quoted_message(_in_one_line(read.warnings))
    if len(read.files) > MANY_FILES:
        hub.files.unpacked.start_unpacking("package", release.outer_checksum)
    with hub.store.view() as view:
        value = render.release_published(hub, view, release)
        # Only a public package has an `owner`, so the publisher has not forgotten the organization.
        is_new = published.is_new_package and not (owner and release.repository == PUBLIC)
        if warning := private_names.find_warning(view, call.actor, release, is_new=is_new):
            responses.prepend_message(call, warning)
    if unsatisfied:
        responses.prepend_message(call, unsatisfied)
    return responses.resource(
        call,
        value,
        status=200 if published.replaced else 201,
        cache=cache_scope(call, release.repository),
        location=None
        if published.replaced
        else f"/api/packages/{release.package}/releases/{release.version}",
    )


def _check_candidate(call: Call, read: Tarball, *, new: bool) -> Candidate:
    with call.hub.store.view() as view:
        if new:  # first, or the publisher would correct metadata that only a public package needs
            public_packages.check_new(view, repository(call), str(read.metadata["name"]))
        vendors = upstreams.vendors_of(view, repository(call))
    return candidates.check(read, repository(call), new=new, vendors=vendors)


def _in_one_line(warnings: Sequence[str]) -> str:
    """The first warnings about a tarball, as the publisher's client prints them."""
    more = len(warnings) - WARNINGS_SHOWN
    return "; ".join([*warnings[:WARNINGS_SHOWN], *([f"and {more} more"] if more > 0 else [])])


async def _look_up_upstream(
    call: Call, candidate: Candidate, read: Tarball
) -> admission.UpstreamLookup:
    """Check the upstream for a conflicting name or version, and for missing dependencies."""
    hub, mirror = call.hub, call.hub.mirror
    if mirror is None:
        return admission.NO_UPSTREAM
    with hub.store.view() as view:
        new = view.get(Package, repository(call), candidate.name) is None
        paths = (each.path for each in read.files)
        may_replace = forks.may_replace_original(view, repository(call), candidate, paths)
        dependency_names = {
            requirement.package
            for requirement in candidate.requirements
            if requirement.repository == PUBLIC
            and view.get(Package, PUBLIC, requirement.package) is None
        }
    if not (new or dependency_names or may_replace):
        return admission.NO_UPSTREAM
    return admission.UpstreamLookup(
        await mirror.names.check_collision(candidate.name) if new else "none",
        await mirror.names.missing_names(dependency_names)
        if hub.dependency_check == "upstream"
        else frozenset(),
        may_replace
        and await mirror.names.hosted_copies.has_other_tarball(
            candidate.name, candidate.version, candidate.outer_checksum
        ),
    )


@routes.delete("/packages/{name}/releases/{version}", allow=access.PUBLISHER)
@routes.delete("/repos/{repository}/packages/{name}/releases/{version}", allow=access.PUBLISHER)
async def revert(call: Call) -> StreamResponse:
    """Revert a release."""
    remains = await call.hub.store.transact(
        approvals.revert,
        call.origin,
        repository(call),
        call.path["name"],
        call.path["version"],
        call.now,
    )
    if remains:
        text = "only the staged replacement was withdrawn. To revert the published release, repeat this"
        responses.prepend_message(call, text)
    return responses.empty()
