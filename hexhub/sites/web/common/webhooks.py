"""Webhook pages shared by organization settings and hub administration."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from posixpath import dirname
from urllib.parse import urlsplit

from aiohttp.web import Response, StreamResponse

from cluster import View
from hexhub.actions.hub_config.webhook_cipher import WebhookCipher
from hexhub.domain.webhooks import webhooks
from hexhub.errors import Invalid, Malformed, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Handler
from hexhub.runtime.outbound import http_client
from hexhub.schema import Hook
from hexhub.sites.shared.administration import webhooks as shared
from hexhub.sites.web.common import form_errors, forms, lockouts, pages
from hexhub.sites.web.common.form_pipelines import form_text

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
DEFAULT_GROUPS = ("release.*", "docs.*", "package.*")
"""The groups selected by default, which suit a chat channel."""
HUB_GROUPS = (
    ("user.*", "Accounts"),
    ("advisory.*", "Advisories"),
    ("rule.*", "Rules"),
    ("backup.*", "Backups"),
)
ADD_FORM = forms.Form("Add webhook", fields="format, which=Events, event:*", secrets={"url": "URL"})
ACTS = {
    "test": ("Send test event", "Delivery queued."),
    "on": ("Enable webhook", "Webhook enabled."),
    "off": ("Disable webhook", "Webhook disabled."),
    "secret": ("Rotate webhook secret", ""),
    "remove": ("Remove webhook", "Webhook removed."),
    "again": ("Redeliver event", "Delivery queued."),
}

Page = Callable[..., Response]
"""Renders the organization or administration template."""


def declare_actions(handler: Handler) -> Handler:
    """Declare the forms of `perform_action`."""
    for act, texts in ACTS.items():
        forms.Form(*texts, "delivery=", page=lambda c: dirname(c.raw_path), when=f"act={act}")(
            handler
        )
    return handler


def overview(
    call: Call,
    organization: str,
    page: Page,
    *,
    created: object = None,
    errors: Mapping[str, str] = form_errors.NONE,
    status: int = 200,
) -> Response:
    """List the webhooks, with the form to add one."""
    with call.hub.store.view() as view:
        rows = [(each, _is_failing(view, each)) for each in webhooks.all_of(view, organization)]
    return page(
        status=status,
        hooks=rows,
        hook=None,
        created=created,
        error_message="",
        errors=errors,
        base=webhooks.page_path(organization),
        groups=GROUPS if organization else GROUPS + HUB_GROUPS,
        chosen=DEFAULT_GROUPS,
    )


def _is_failing(view: View, hook: Hook) -> bool:
    tried = [each for each in webhooks.deliveries(view, hook) if each.tried_at]
    last = max(tried, key=lambda each: str(each.tried_at), default=None)
    return last is not None and shared.state(last) in ("failed", "given up")


async def add(call: Call, organization: str, page: Page) -> StreamResponse:
    """Create a webhook and display its secret once."""
    events = [kind for kind, _ in GROUPS + HUB_GROUPS if f"event:{kind}" in call.body]
    try:
        _check_destination(call, organization, form_text(call, "url"))
        _require_new(call, organization, form_text(call, "url"))
        row, secret = await shared.add(
            call,
            call.origin,
            organization,
            form_text(call, "url"),
            form_text(call, "format"),
            events if form_text(call, "which") == "some" else None,
        )
    except Invalid as error:
        errors = form_errors.field_messages(error.errors)
        return overview(call, organization, page, errors=errors, status=422)
    return overview(call, organization, page, created={"hook": row, "secret": secret})


def _require_new(call: Call, organization: str, url: str) -> None:
    """A second webhook for a URL would deliver its events twice."""
    with call.hub.store.view() as view:
        existing = webhooks.all_of(view, organization)
    for hook in existing:
        with suppress(Malformed):
            if WebhookCipher(call.hub).open(hook.url) == url.encode():
                question = f"A webhook already sends events to this URL, at {hook.address}."
                lockouts.confirm_text(call, question, button="Add another webhook")


def _check_destination(call: Call, organization: str, url: str) -> None:
    """Raise Invalid for a URL to which every delivery would be refused.

    Host names are not resolved here. The sender checks their IP addresses on each connection.
    """
    if problem := webhooks.url_problem(url):
        raise Invalid({"url": problem})
    host = urlsplit(url).hostname or ""
    if host in call.hub.webhook_hosts:
        return
    advice = f"Ask the operator to add {host} to HEXHUB_HOOK_HOSTS."
    if call.hub.offline:
        raise Invalid({"url": f"This hub is offline. {advice}"})
    is_localhost = host.rstrip(".").rpartition(".")[2] == "localhost"
    is_private = http_client.is_ip_literal(host) and not http_client.is_public(host)
    if organization and (is_localhost or is_private):
        raise Invalid({"url": f"Organization webhooks cannot reach private hosts. {advice}"})


def detail(
    call: Call,
    organization: str,
    page: Page,
    *,
    created: object = None,
    error_message: str = "",
    status: int = 200,
) -> Response:
    """Show a webhook and its recent deliveries."""
    with call.hub.store.view() as view:
        row = webhooks.find(view, organization, call.path["id"])
        sent = [(each, shared.state(each)) for each in webhooks.deliveries(view, row)]
    return page(
        status=status,
        hook=row,
        deliveries=sent,
        created=created,
        error_message=error_message,
        base=webhooks.page_path(organization),
    )


async def perform_action(call: Call, organization: str, page: Page) -> StreamResponse:
    """Perform the webhook action in the `act` field. Raises NotFound for an unknown action."""
    id, wanted, store, by = call.path["id"], form_text(call, "act"), call.hub.store, call.origin
    if wanted not in ACTS:
        raise NotFound
    try:
        if wanted == "secret":
            row, secret = await shared.rotate_secret(call, by, organization, id)
            return detail(call, organization, page, created={"hook": row, "secret": secret})
        if wanted == "remove":
            await store.transact(webhooks.remove, by, organization, id, call.now)
            return pages.redirect(webhooks.page_path(organization))
        if wanted == "test":
            await store.transact(webhooks.queue_test_event, by, organization, id, call.now)
        elif wanted == "again":
            sent = form_text(call, "delivery")
            await store.transact(webhooks.redeliver, by, organization, id, sent, call.now)
        else:
            on = wanted == "on"
            await store.transact(webhooks.change, by, organization, id, call.now, active=on)
    except Invalid as error:
        return detail(call, organization, page, error_message=_format_errors(error), status=422)
    return pages.redirect(f"{webhooks.page_path(organization)}/{id}")


def _format_errors(error: Invalid) -> str:
    return "; ".join(f"{field}: {message}" for field, message in error.errors.items())
