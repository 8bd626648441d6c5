"""Asks for confirmation before a form makes a change that locks users out."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Concatenate, ParamSpec, TypeVar

from aiohttp.web import Response

from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import LOCKOUTS, ChangeNotice
from hexhub.http.call import Call
from hexhub.sites.web.common import forms, pages

if TYPE_CHECKING:
    from cluster import Transaction

FIELD = "confirm_lockout"
P = ParamSpec("P")
T = TypeVar("T")


class ConfirmationRequired(Exception):
    """Interrupts a form handler before it writes. The arguments are the warning's paragraphs."""

    def __init__(
        self, *paragraphs: str, field: str = FIELD, existing: str = "", button: str = "Save anyway"
    ) -> None:
        """The confirmed form has `field`. `existing` is the URL of an item that it would replace."""
        super().__init__(*paragraphs)
        self.field, self.existing, self.button = field, existing, button


def confirmation_page(call: Call, warning: ConfirmationRequired, back: str) -> Response:
    """Render a lockout warning (422) with a form that resubmits the change as confirmed."""
    return pages.page(
        "common/lockout.html",
        status=422,
        paragraphs=warning.args,
        fields=forms.safe_fields(call) | {warning.field: "yes"},
        secrets=forms.entered_secrets(call),
        existing=warning.existing,
        button="Replace existing item" if warning.existing else warning.button,
        back=back,
    )


def confirm(call: Call, notices: Sequence[ChangeNotice]) -> None:
    """Raise ConfirmationRequired for these notices, unless the user has already confirmed."""
    confirm_text(call, *(part for each in notices for part in (each.text, each.next_step) if part))


def confirm_text(call: Call, *paragraphs: str, button: str = "Save anyway") -> None:
    """Like `confirm`, for a warning that only a form shows."""
    if paragraphs and call.body.get(FIELD) != "yes":
        raise ConfirmationRequired(*paragraphs, button=button)


class _Rollback(Exception):
    """Discards a preview."""


async def transact(
    call: Call, work: Callable[Concatenate[Transaction, P], T], /, *args: P.args, **kwargs: P.kwargs
) -> T:
    """Preview `work`, `confirm` its lockouts, and commit it. A refused change reveals none."""

    def preview(tx: Transaction) -> None:
        work(tx, *args, **kwargs)
        confirm(call, change_notices.preview_lockouts(tx))
        raise _Rollback

    with suppress(_Rollback):
        await call.hub.store.transact_in_thread(preview)
    result = await call.hub.store.transact_in_thread(work, *args, **kwargs)
    if collector := change_notices.current():  # the next page does not repeat them
        collector.entries = [each for each in collector.entries if each.kind not in LOCKOUTS]
    return result
