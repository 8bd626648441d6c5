"""Helpers for API key forms: usage summaries and idempotent key creation."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

from hexhub.domain.accounts import effective_credentials
from hexhub.domain.auth import keys
from hexhub.domain.projects import projects
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.schema import Key, KeyUse
from hexhub.sites.web.common.formatting import ago, pluralize

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime

    from cluster import View


def usage_summary(view: View, owner: str, now: datetime) -> str:
    """Summarize an owner's key usage: `5 keys, last used 4 minutes ago by ci`. May be empty."""
    live = keys.live(view, owner, now)
    return format_usage(live, [view.get(KeyUse, key.lookup) for key in live], now)


def format_usage(live: Sequence[Key], uses: Sequence[KeyUse | None], now: datetime) -> str:
    """Format the usage summary from loaded keys and their last uses."""
    if not live:
        return ""
    used = [(use.used_at, key.name) for key, use in zip(live, uses, strict=True) if use]
    if not used:
        return f"{pluralize(len(live), 'key')}, never used"
    at, name = max(used)
    return f"{pluralize(len(live), 'key')}, last used {ago(at, now)} by {name}"


def idempotent_secret(call: Call) -> tuple[str, Key | None]:
    """Return the secret for a new key, and the key if this submission already created it.

    Resubmitting the form, as on a page reload, yields the same secret and no duplicate key. The
    secret depends on the session cookie, so other users cannot derive it. Raises Invalid if the
    key has since been revoked.
    """
    hub, once = call.hub, call.body.get("once")
    if not isinstance(once, str) or not once:
        return hub.new_secret(), None
    form = sorted((str(name), str(value)) for name, value in call.body.items())
    digest = hashlib.sha256(repr((call.request.path, form)).encode("utf-8", "replace")).hexdigest()
    secret = hub.secret_hash(f"made {call.visitor} {digest}")[:32]
    with hub.store.view() as view:
        key = effective_credentials.get_key(view, hub.secret_hash(secret)[:32])
    if key is not None and key.revoked(call.now):
        raise Invalid({"name": "the key created by this form was revoked; reload the page"})
    return secret, key


def project_permission(organization: str, project: str) -> dict[str, str]:
    """The permission to upload one project's lock files. Raises Invalid."""
    name = projects.project_name(project.lower().removeprefix(f"{organization}/"))
    return {"domain": "project", "resource": f"{organization}/{name}"}
