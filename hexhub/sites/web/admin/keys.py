"""The administration page for user and organization API keys."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from aiohttp.web import StreamResponse

from hexhub.derived import table_scans
from hexhub.domain.accounts import effective_credentials
from hexhub.domain.auth import keys
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Account, Key, KeyUse, User
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import pages
from hexhub.sites.web.common.form_pipelines import form_text

routes = Routes(pipeline.administration)

FILTERS = (
    ("", "All keys"),
    ("user", "User keys"),
    ("org", "Organization keys"),
    ("unused", "Unused for 90 days"),
    ("lasting", "No expiration"),
)
UNUSED = timedelta(days=90)


@dataclass(frozen=True, slots=True)
class Row:
    """An active key and its last use."""

    key: Key
    use: KeyUse | None

    @property
    def owner(self) -> Account:
        """The user or organization that owns the key."""
        return Account(self.key.owner)

    @property
    def scopes(self) -> list[str]:
        """Permissions as `DOMAIN` or `DOMAIN:RESOURCE`."""
        return [
            f"{each.domain}:{each.resource}" if each.resource else each.domain
            for each in self.key.permissions
        ]


@routes.get("/keys", allow=pipeline.READ_ACCESS)
async def list_keys(call: Call) -> StreamResponse:
    """List the active keys that match the filter, sorted by owner."""
    wanted, show = pipeline.search_text(call), str(call.query.get("show", ""))
    show = show if show in dict(FILTERS) else ""
    store, now, owner = call.hub.store, call.now, pipeline.search_text(call, "owner")
    found = []
    async for some in table_scans.rows(store, Key, pause_s=0):
        with store.view() as view:
            keys_now = (effective_credentials.key(view, key) for key in some)
            live = (key for key in keys_now if not key.revoked(now))
            rows = [Row(key, view.get(KeyUse, key.lookup)) for key in live]
        found += [
            row
            for row in rows
            if owner in ("", row.owner.name) and _matches(row, wanted, show, now)
        ]
    found.sort(key=lambda row: (row.key.owner, row.key.name))
    part, pager = pipeline.paged(call, found)
    with store.view() as view:
        owners = (view.get(User, row.owner.name) for row in part if row.owner.user)
        suspended = {user.username for user in owners if user and user.disabled}
    return pipeline.page(
        "keys.html",
        suspended=suspended,
        found=part,
        pager_of=pager,
        wanted=wanted,
        show=show,
        shows=FILTERS,
    )


def _matches(row: Row, wanted: str, show: str, now: datetime) -> bool:
    if show in ("user", "org") and row.owner.kind != show:
        return False
    if show == "unused" and max(row.key.created_at, _used_at(row)) > now - UNUSED:
        return False
    if show == "lasting" and row.key.revoke_at is not None:
        return False
    words = (row.owner.name, row.key.name, *row.scopes)
    return any(wanted in word.lower() for word in words)


def _used_at(row: Row) -> datetime:
    return row.use.used_at if row.use else row.key.created_at


@routes.post("/keys/revoke", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Revoke API key", "API key revoked.", "name=API key, owner, back=")
async def revoke(call: Call) -> StreamResponse:
    """Revoke a key on all nodes and notify its owner."""
    await call.hub.store.transact(
        keys.revoke, call.origin, form_text(call, "owner"), form_text(call, "name"), call.now
    )
    return pages.redirect(return_path(call))


def return_path(call: Call) -> str:
    """Return the path of the key list, preserving the search and page number."""
    back = call.body.get("back")
    return back if isinstance(back, str) and back.startswith("/admin/keys?") else "/admin/keys"
