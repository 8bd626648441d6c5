"""The administration pages for the announcement, the audit log and the email queue."""

from __future__ import annotations

from collections import Counter

from aiohttp.web import Response, StreamResponse

from hexhub.domain.core import mail_queue
from hexhub.domain.operations import announcements
from hexhub.errors import Errors, Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Mail
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import audit_log, edit_forms, pages
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

MAILS_SHOWN = 1_000


@routes.get("/audit", allow=pipeline.READ_ACCESS)
async def show_audit_log(call: Call) -> StreamResponse:
    """Show or export the matching audit records, newest first."""
    if "export" in call.query:
        return await audit_log.export(call, None)
    return pipeline.page("audit.html", results=await audit_log.search(call, None))


@routes.get("/outgoing-email", allow=pipeline.READ_ACCESS)
async def show_email_queue(call: Call) -> StreamResponse:
    """List recent emails with their delivery status."""
    wanted, state = pipeline.search_text(call), str(call.query.get("state", ""))
    with call.hub.store.view() as view:
        newest = mail_queue.newest(view, MAILS_SHOWN)
    states = Counter(_state(mail) for mail in newest)
    found = [
        mail
        for mail in newest
        if (not state or _state(mail) == state)
        and any(wanted in word.lower() for word in (mail.to, mail.template))
    ]
    part, pager = pipeline.paged(call, found)
    return pipeline.page(
        "mails.html",
        found=[(mail, _state(mail)) for mail in part],
        pager_of=pager,
        wanted=wanted,
        state=state,
        states=states,
        sends=call.hub.sender.enabled,
    )


def _state(mail: Mail) -> str:
    """Return `sent`, `waiting`, `failed` (will be retried) or `given up`."""
    if mail.sent_at is not None:
        return "sent"
    if mail.due is None:
        return "given up"
    return "failed" if mail.error else "waiting"


@routes.post("/outgoing-email/again", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Retry email", "Email queued for delivery.", "to=Recipient, moment=, n=")
async def retry_email(call: Call) -> StreamResponse:
    """Retry an email immediately, even if it has failed permanently."""
    key = (form_text(call, "moment"), form_text(call, "to"), form_text(call, "n"))
    await call.hub.store.transact(mail_queue.retry_now, call.origin, key, call.now)
    return pages.redirect("/admin/outgoing-email")


@routes.get("/announcement", allow=pipeline.READ_ACCESS)
async def show_announcement(call: Call) -> StreamResponse:
    """Show the current announcement and the form to replace it."""
    return _announcement(call)


def _announcement(call: Call, *, status: int = 200, errors: Errors | None = None) -> Response:
    return pipeline.page(
        "announcement.html",
        status=status,
        stored=_announcement_fields(call),
        levels=announcements.LEVELS,
        errors=errors or {},
    )


def _announcement_fields(call: Call) -> edit_forms.Fields:
    with call.hub.store.view() as view:
        found = announcements.current(view)
    return {"text": found.text if found else "", "level": found.level if found else "warn"}


@routes.post("/announcement", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Publish announcement", "Announcement published.", "text=Message, level")
async def set_announcement(call: Call) -> StreamResponse:
    """Publish an announcement to all pages and Hex clients."""
    edit_forms.merge(call, _announcement_fields(call))
    text, level = form_text(call, "text"), form_text(call, "level")
    try:
        await call.hub.store.transact(announcements.put, call.origin, text, level, call.now)
    except Invalid as error:
        return _announcement(call, status=422, errors=error.errors)
    return pages.redirect("/admin/announcement")


@routes.post("/announcement/clear", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Remove announcement", "Announcement removed.")
async def clear_announcement(call: Call) -> StreamResponse:
    """Remove the announcement."""
    await call.hub.store.transact(announcements.clear, call.origin, call.now)
    return pages.redirect("/admin/announcement")
