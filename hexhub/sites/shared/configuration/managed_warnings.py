"""Warns a caller whose change the next apply of hub.yaml would undo."""

from __future__ import annotations

from hexhub.domain.core.audit import Origin
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.hub_config import manual_changes, steps
from hexhub.http import responses
from hexhub.http.call import Call

APPLY_ROUTES = ("/setup", "/admin/configuration")


def find_warning(call: Call, origin: Origin) -> str | None:
    """Return the warning for a request whose handler has finished."""
    if call.route.method == "GET" or call.route.pattern.endswith(APPLY_ROUTES):
        return None
    with call.hub.store.view() as view:
        items = manual_changes.changed_items(view, origin.by, call.now, call.hub.now())
    if not items:
        return None
    titles = abbreviate([f"'{steps.title(*item)[:200]}'" for item in items])
    return f"hub.yaml manages {titles}. Update the file too, or the next apply restores its values"


def warn_in_header(call: Call, origin: Origin) -> None:
    """Add the warning to the message that Hex and the CLI print."""
    if warning := find_warning(call, origin):
        responses.prepend_message(call, f"warning: {warning}")
