"""Webhook pages shared by organization settings and hub administration."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from urllib.parse import urlsplit

from aiohttp.web import Response, StreamResponse

from hexhub import outbound
from hexhub.domain import hooks
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.sites.shared import webhooks as shared
from hexhub.sites.web import form_errors, pages
from hexhub.sites.web.account import text

GROUPS = (
    ("release.*", "Releases"),
    ("docs.*", "Documentation"),
    ("package.*", "Packages moved or removed"),
    ("project.*", "Project findings"),
    ("owner.*", "Owners"),
    ("publisher.*", "Trusted publishers"),
    ("organization.*", "Members"),
    ("key.*", "Keys"),
    ("policy.*", "Policies"),
)
"""The event groups offered for organization webhooks."""
CHOSEN = ("release.*", "docs.*", "package.*")
"""The groups selected by default, which suit a chat channel."""
OF_THE_HUB = (
    ("user.*", "Accounts"),
    ("advisory.*", "Advisories"),
    ("rule.*", "Rules"),
    ("backup.*", "Backups"),
)
ACTS = ("test", "on", "off", "secret", "remove", "again")

Page = Callable[..., Response]
"""Renders the organization or administration template."""


def overview(
    call: Call,
    organization: str,
    page: Page,
    *,
    made: object = None,
    errors: Mapping[str, str] = form_errors.NONE,
    status: int = 200,
) -> Response:
    """List the webhooks, with the form to add one."""
    with call.hub.store.view() as view:
        rows = hooks.all_of(view, organization)
    return page(
        status=status,
        hooks=rows,
        hook=None,
        made=made,
        wrong="",
        errors=errors,
        base=hooks.page_of(organization),
        groups=GROUPS if organization else GROUPS + OF_THE_HUB,
        chosen=CHOSEN,
    )


async def add(call: Call, organization: str, page: Page) -> StreamResponse:
    """Create a webhook and display its secret once."""
    events = [kind for kind, _ in GROUPS + OF_THE_HUB if f"event:{kind}" in call.body]
    try:
        _check_destination(call, organization, text(call, "url"))
        row, secret = await shared.add(
            call,
            call.origin,
            organization,
            text(call, "url"),
            text(call, "format"),
            events if text(call, "which") == "some" else None,
        )
    except Invalid as error:
        errors = form_errors.sentences(error.errors)
        return overview(call, organization, page, errors=errors, status=422)
    return overview(call, organization, page, made={"hook": row, "secret": secret})


def _check_destination(call: Call, organization: str, url: str) -> None:
    """Raise Invalid for a URL to which every delivery would be refused.

    Host names are not resolved here. The sender checks their IP addresses on each connection.
    """
    if problem := hooks.url_problem(url):
        raise Invalid({"url": problem})
    host = urlsplit(url).hostname or ""
    if host in call.hub.webhook_hosts:
        return
    advice = f"Ask the operator to add {host} to HEXHUB_HOOK_HOSTS."
    if call.hub.offline:
        raise Invalid({"url": f"This hub is offline. {advice}"})
    is_localhost = host.rstrip(".").rpartition(".")[2] == "localhost"
    is_private = outbound.is_ip_literal(host) and not outbound.is_public(host)
    if organization and (is_localhost or is_private):
        raise Invalid({"url": f"Organization webhooks cannot reach private hosts. {advice}"})


def detail(
    call: Call,
    organization: str,
    page: Page,
    *,
    made: object = None,
    wrong: str = "",
    status: int = 200,
) -> Response:
    """Show a webhook and its recent deliveries."""
    with call.hub.store.view() as view:
        row = hooks.find(view, organization, call.path["id"])
        sent = [(each, shared.state(each)) for each in hooks.deliveries(view, row)]
    return page(
        status=status,
        hook=row,
        deliveries=sent,
        made=made,
        wrong=wrong,
        base=hooks.page_of(organization),
    )


async def act(call: Call, organization: str, page: Page) -> StreamResponse:
    """Perform the webhook action in the `act` field. Raises NotFound for an unknown action."""
    id, wanted, store, by = call.path["id"], text(call, "act"), call.hub.store, call.origin
    if wanted not in ACTS:
        raise NotFound
    try:
        if wanted == "secret":
            row, secret = await shared.new_secret(call, by, organization, id)
            return detail(call, organization, page, made={"hook": row, "secret": secret})
        if wanted == "remove":
            await store.transact(hooks.remove, by, organization, id, call.now)
            return pages.redirect(hooks.page_of(organization), message="Webhook removed.")
        if wanted == "test":
            await store.transact(hooks.test, by, organization, id, call.now)
        elif wanted == "again":
            sent = text(call, "delivery")
            await store.transact(hooks.redeliver, by, organization, id, sent, call.now)
        else:
            on = wanted == "on"
            await store.transact(hooks.change, by, organization, id, call.now, active=on)
    except Invalid as error:
        return detail(call, organization, page, wrong=_words(error), status=422)
    message = "Delivery queued." if wanted in ("test", "again") else None
    return pages.redirect(f"{hooks.page_of(organization)}/{id}", message=message)


def _words(error: Invalid) -> str:
    return "; ".join(f"{field}: {said}" for field, said in error.errors.items())
