"""The administration page for upstream name conflicts and reserved names."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from aiohttp.web import Response, StreamResponse

from hexhub.actions.rules import name_changes
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.rules import upstream_names
from hexhub.errors import Invalid, NotFound
from hexhub.formats.text.plurals import pluralize
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, AllowedName, CachedFile, ReservedName
from hexhub.sites.web.admin import pipeline, quotas
from hexhub.sites.web.common import edit_forms, form_errors, lockouts, pages, paging
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

NAMES_SHOWN = 20


@routes.get("/names", allow=pipeline.READ_ACCESS)
async def list_conflicts(call: Call) -> StreamResponse:
    """List name conflicts, exceptions and reserved names."""
    return _names(call)


def _names(call: Call, errors: Mapping[str, str] = form_errors.NONE) -> Response:
    with call.hub.store.view() as view:
        conflicts, allowed = upstream_names.list_conflicts(view), list(view.scan(AllowedName))
        # One page number covers both lists, because resolving a conflict moves it to the second.
        rows, pager = paging.page_of(call, max(len(conflicts), len(allowed)), "/admin/names?")
        clashes = conflicts[rows]
        return pipeline.page(
            "names.html",
            status=422 if errors else 200,
            clashes=clashes,
            sources={each.name: call.hub.source_of(PUBLIC, each.name).value for each in clashes},
            cached_names={
                each.name for each in clashes if view.get(CachedFile, f"packages/{each.name}")
            },
            allowed=allowed[rows],
            pager_of=pager,
            reserved=list(view.scan(ReservedName)),
            errors=errors,
        )


def _confirm_withheld(call: Call, names: Sequence[str]) -> None:
    """A transaction cannot preview this, because it depends on the node's cache."""
    notice = ChangeNotice(
        NoticeKind.WITHHELD_PACKAGE,
        f"This withholds {pluralize(len(names), 'upstream package')} that this hub has served: "
        f"{abbreviate(names, NAMES_SHOWN)}.",
        "Builds that depend on a withheld package fail, even with a lock file.",
    )
    lockouts.confirm(call, [notice] if names else [])


@routes.post("/names/allow", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Add exception", "Exception for {name} added.", "repository, name, wins=Serves")
async def allow(call: Call) -> StreamResponse:
    """Add an exception for a conflicting name and select the package to serve."""
    hub, wins = call.hub, form_text(call, "wins")
    repository, name = form_text(call, "repository"), form_text(call, "name")
    try:
        with hub.store.view() as view:
            upstream_names.check_exception(view, repository, name, wins or "own")
            taken = view.get(AllowedName, name, repository)
        wins = wins or await name_changes.default_winner(hub, repository, name)
        withheld = name_changes.withheld_by_exception(hub, repository, name, wins)
        _confirm_withheld(call, withheld)
        if taken is not None and taken.wins != wins and not withheld:
            problem = f"{repository}/{name} already has an exception, for the {taken.wins} package."
            edit_forms.confirm_replacement(call, problem, "/admin/names")
        await hub.store.transact(
            upstream_names.allow, call.origin, repository, name, wins, call.now
        )
    except Invalid as error:
        return _names(call, form_errors.field_messages(error.errors))
    except NotFound:
        return _names(call, {"repository": quotas.NO_REPOSITORY})
    return pages.redirect("/admin/names")


@routes.post("/names/disallow", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Remove exception", "Exception for {name} removed.", "repository, name")
async def disallow(call: Call) -> StreamResponse:
    """Remove the exception for a conflicting name."""
    repository, name = form_text(call, "repository"), form_text(call, "name")
    _confirm_withheld(call, name_changes.withheld_by_removal(call.hub, repository, name))
    await call.hub.store.transact(upstream_names.disallow, call.origin, repository, name, call.now)
    return pages.redirect("/admin/names")


@routes.post("/names/reserve", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Reserve names", "Reservation {pattern} added.", "pattern")
async def reserve(call: Call) -> StreamResponse:
    """Reserve names by a pattern."""
    try:
        pattern = upstream_names.parse_pattern(form_text(call, "pattern"))
        withholds = await name_changes.withheld_by_reservation(call.hub, pattern)
        _confirm_withheld(call, withholds)
        await name_changes.reserve(call.hub, call.origin, pattern, withholds, call.now)
    except Invalid as error:
        return _names(call, form_errors.field_messages(error.errors))
    return pages.redirect("/admin/names")


@routes.post("/names/release", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Remove reservation", "Reservation {pattern} removed.", "pattern")
async def remove_reservation(call: Call) -> StreamResponse:
    """Remove a reservation."""
    await call.hub.store.transact(
        upstream_names.release, call.origin, form_text(call, "pattern"), call.now
    )
    return pages.redirect("/admin/names")
