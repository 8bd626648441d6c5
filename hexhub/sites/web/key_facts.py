"""What people are told of keys before they end, and keys that a form makes once."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

from hexhub.domain import keys, projects
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.schema import Key, KeyUse
from hexhub.sites.web.formatting import ago, counted

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime

    from cluster import View


def in_use(view: View, owner: str, now: datetime) -> str:
    """`5 keys, last used 4 minutes ago by ci`; empty without keys."""
    live = keys.live(view, owner, now)
    return in_words(live, [view.get(KeyUse, key.lookup) for key in live], now)


def in_words(live: Sequence[Key], uses: Sequence[KeyUse | None], now: datetime) -> str:
    """The same for keys that were read, each with its last use."""
    if not live:
        return ""
    used = [(use.used_at, key.name) for key, use in zip(live, uses, strict=True) if use]
    if not used:
        return f"{counted(len(live), 'key')}, never used"
    at, name = max(used)
    return f"{counted(len(live), 'key')}, last used {ago(at, now)} by {name}"


def secret_of_form(call: Call) -> tuple[str, Key | None]:
    """The secret for the key that a form makes, and the key if this very form has made it.

    A form that is sent again, as browsers do when its answer is reloaded, gets the same secret, and
    so the same key. Nobody else can make it: it depends on the cookie of the session. Raises Invalid
    for a key that has ended since.
    """
    hub, once = call.hub, call.body.get("once")
    if not isinstance(once, str) or not once:
        return hub.new_secret(), None
    form = sorted((str(name), str(value)) for name, value in call.body.items())
    digest = hashlib.sha256(repr((call.request.path, form)).encode("utf-8", "replace")).hexdigest()
    secret = hub.secret_hash(f"made {call.visitor} {digest}")[:32]
    with hub.store.view() as view:
        key = view.get(Key, hub.secret_hash(secret)[:32])
    if key is not None and key.revoked(call.now):
        raise Invalid({"name": "this form made a key that was revoked: reload the page"})
    return secret, key


def project_permission(organization: str, project: str) -> dict[str, str]:
    """The permission to upload one project's lock files. Raises Invalid."""
    name = projects.project_name(project.lower().removeprefix(f"{organization}/"))
    return {"domain": "project", "resource": f"{organization}/{name}"}
