"""Adds the likely targets to the 404 of an operator route that names a package, rule or key."""

from __future__ import annotations

from hexhub.actions.catalog import typed_packages
from hexhub.derived import table_scans
from hexhub.domain.accounts import viewers
from hexhub.domain.auth import typed_keys
from hexhub.domain.catalog.typed_packages import Intent
from hexhub.domain.core.typed_names import split_package, with_suggestions
from hexhub.domain.rules import release_rules
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Account

PACKAGE_FIELDS = {
    "/repos/": "name",
    "/staged/": "name",
    "/names/allowed": "name",
    "/rules/judge": "name",
    "/rules": "pattern",
    "/publishers/": "package",
    "/retention/": "package",
    "/secrets/scan": "package",
    "/mirror/evict": "package",
}
"""The parameter with a typed package name, by the start of the route. Imports probe for names."""


async def add_suggestions(call: Call, route: str, error: NotFound) -> NotFound:
    """Return the error, with a question if the hub knows a similar name."""
    found = await _suggest(call, route)
    return NotFound(with_suggestions(str(error), found)) if found else error


async def _suggest(call: Call, route: str) -> list[str]:
    def text(name: str) -> str:
        return str(call.parameter(name) or "")

    store = call.hub.store
    if route == "/rules/remove":
        _, id = release_rules.split_id(text("id"), None)
        return await table_scans.read_in_thread(store, release_rules.suggest, id)
    if route.startswith("/keys/{name}"):
        org = text("org")
        owner = Account.format_org(org) if org else Account.format_user(text("user"))
        return await table_scans.read_in_thread(
            store, typed_keys.suggest, owner.lower(), text("name"), call.now
        )
    field = next((name for start, name in PACKAGE_FIELDS.items() if route.startswith(start)), None)
    if field is None or not text(field).strip("*"):
        return []
    repository, name = split_package(text(field), None)
    repository = repository or text("repository") or text("upstream") or PUBLIC
    match = await typed_packages.check(
        call.hub, viewers.UNRESTRICTED, repository, name, text("version"), Intent.EXACT
    )
    return match.suggestions
