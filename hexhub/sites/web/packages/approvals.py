"""Pages for listing and reviewing releases that await approval."""

from __future__ import annotations

from itertools import chain

from aiohttp.web import Response, StreamResponse

from hexhub.actions.catalog import visible_releases
from hexhub.domain.catalog import packages
from hexhub.domain.core import provenance
from hexhub.domain.publishing import approvals, ci_starters, metadata_changes, reviewers
from hexhub.errors import Invalid
from hexhub.formats.packages.version import Version
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Release, StagedRelease
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.web.common import form_errors, forms, pages, pending_approvals
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_text,
)
from hexhub.sites.web.packages import diff
from hexhub.storage.unpacked import Pack

routes = Routes(form_pipeline)

PATH = "/staged/{repository}/{name}/{version}"


@routes.get("/staged", allow=SIGNED_IN)
async def index(call: Call) -> StreamResponse:
    """List the pending releases of packages that the user may publish."""
    return await pages.long_page(
        "packages/approvals_list.html", rows=await pending_approvals.visible(call)
    )


@routes.get(PATH, allow=SIGNED_IN)
async def show(call: Call) -> StreamResponse:
    """Show a pending release's changes and publisher."""
    return await _page(call)


@routes.post(PATH, allow=RECENTLY_AUTHENTICATED)
@forms.Form("Reject release", "Release rejected.", "reason", page="/staged", when="act=reject")
@forms.Form("Approve release", fields="checksum=, docs_checksum=", page="/staged")
async def decide(call: Call) -> StreamResponse:
    """Approve or reject the release, according to `act`."""
    path, store = call.path, call.hub.store
    where = (path["repository"], path["name"], path["version"])
    _find(call)
    try:
        if form_text(call, "act") == "reject":
            reason = form_text(call, "reason")
            await store.transact(approvals.reject, call.origin, *where, reason, call.now)
            return pages.redirect("/staged")
        reviewed = approvals.ReviewedChecksums(
            form_text(call, "checksum"), form_text(call, "docs_checksum")
        )
        settings = call.hub.admission_settings
        done = await store.transact(
            approvals.approve, call.origin, *where, reviewed, settings, call.now
        )
    except Invalid as error:
        error_message = " ".join(form_errors.field_messages(error.errors).values())
        return await _page(call, error_message=error_message, status=422)
    if isinstance(done, StagedRelease):
        return pages.redirect(approvals.path_of(done), message="Approval recorded.")
    return pages.redirect(package_paths.release_path(*where), message="Approved and published.")


def _find(call: Call) -> StagedRelease:
    path = call.path
    with call.hub.store.view() as view:
        return approvals.find_visible(
            view, call.actor, path["repository"], path["name"], path["version"]
        )


async def _page(call: Call, *, error_message: str = "", status: int = 200) -> Response:
    row, hub = _find(call), call.hub
    published = await visible_releases.hosted_releases(
        hub, call.viewer, row.repository, row.package
    )
    before = _before(published.all, row)
    with hub.store.view() as view:
        problem = reviewers.approval_problem(view, call.actor, row)
        may_reject = reviewers.rejection_problem(view, call.actor, row) is None
        package = packages.get(view, call.viewer, row.repository, row.package)
        shortage = reviewers.of_release(view, row).shortage
        starters = ci_starters.of_release(view, row)
    show_docs = row.docs_only or call.query.get("show") == "docs"
    earlier, after = [await _files(call, each, docs=show_docs) for each in (before, row.release)]
    build_provenance = row.docs_provenance if row.docs_only else row.release.provenance
    changelog_since = before.version if before is not None and not show_docs else ""
    return pages.page(
        "packages/approvals_review.html",
        status=status,
        row=row,
        before=before,
        problem=problem,
        shortage=shortage,
        may_reject=may_reject,
        starters=starters,
        error_message=error_message,
        metadata=metadata_changes.compare(package, before, row),
        show_docs=show_docs,
        file_query="show=docs&" if show_docs else "",
        docs_checksum=approvals.docs_checksum(row),
        submitter=approvals.submitter(row),
        provenance=provenance.summarize(build_provenance) if build_provenance else None,
        run_url=provenance.run_url(build_provenance) if build_provenance else None,
        expires_at=row.staged_at + approvals.LIFETIME,
        here_path=approvals.path_of(row),
        **await diff.diff_context(
            call, row.release, earlier, after, changelog_since, is_hosted=True
        ),
    )


def _before(newest_first: list[Release], row: StagedRelease) -> Release | None:
    """The release to compare with: the one that is replaced, else the newest before it."""
    version = Version.parse(row.version)
    older = (each for each in newest_first if not version < Version.parse(each.version))
    return next(chain(older, newest_first), None)


async def _files(call: Call, release: Release | None, *, docs: bool) -> Pack:
    """The files in the tarball or docs archive of a release."""
    if release is not None and not docs:
        return await call.hub.files.unpacked.get("package", release.outer_checksum)
    if release is not None and release.docs_checksum is not None:
        return await call.hub.files.unpacked.get("docs", release.docs_checksum)
    return Pack.empty()
