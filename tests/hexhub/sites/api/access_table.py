"""The expected status of each API endpoint for each kind of caller."""

from __future__ import annotations

from typing import Any, NamedTuple

import pytest_asyncio

from tests.hexhub.hubs import Person, Response, TestHub
from tests.hexhub.packages import docs, package

CALLERS = (
    "nobody",
    "wrong_key",
    "revoked_key",
    "expired_key",
    "reader",
    "fetcher",
    "of_package",
    "of_other_package",
    "organization",
    "unverified",
    "stranger",
    "maintainer",
    "member",
    "writer",
    "owner",
)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def callers(hub: TestHub) -> dict[str, Person]:
    """One caller of each kind. `acorn` is public, `oak` private to `forest`; both are mara's."""
    mara = await hub.user("mara")
    people = {
        "owner": mara,
        "stranger": await hub.user("otto"),
        "maintainer": await hub.user("tina"),
        "member": await hub.user("rolf"),
        "writer": await hub.user("vera"),
    }
    await hub.organization("forest", mara, rolf="read", vera="write")
    for name in ("acorn", "other"):
        assert (await mara.publish(package(name))).status == 201
        assert (await mara.publish(package(name, "2.0.0"))).status == 201
    assert (await mara.publish(package("oak"), repository="forest")).status == 201
    done = await mara.put("/api/packages/acorn/owners/tina", {"level": "maintainer"})
    assert done.status == 204
    await mara.post("/api/packages/acorn/releases/1.0.0/docs", data=docs())
    await mara.post("/api/repos/forest/packages/oak/releases/1.0.0/docs", data=docs())
    revoked = await hub.key("mara", "api")
    assert (await revoked.delete("/api/keys/test-2")).status == 200
    now = hub.hub.now()
    expiring = await hub.key("mara", "api", revoke_at=now + hub.minute)
    unverified = await hub.user("lena", verified=False)
    people |= {
        "nobody": hub.nobody,
        "wrong_key": Person(hub, None, "0" * 32),
        "revoked_key": revoked,
        "expired_key": expiring,
        "reader": await hub.key("mara", "api:read"),
        "fetcher": await hub.key("mara", "repositories"),
        "of_package": await hub.key("mara", "package:acorn"),
        "of_other_package": await hub.key("mara", "package:other"),
        "organization": await hub.key("forest", "api", organization=True),
        "unverified": unverified,
    }
    hub.clock.ahead += 2 * hub.minute
    assert set(people) == set(CALLERS)
    return people


class Row(NamedTuple):
    """An endpoint and each caller's expected status. `others` applies to the unnamed callers."""

    method: str
    path: str
    others: int
    named: dict[str, int]
    body: Any = None


BAD_KEYS = {"wrong_key": 401, "revoked_key": 401, "expired_key": 401}
WEAK = BAD_KEYS | {"fetcher": 401, "unverified": 403}
"""The statuses of a public read for callers with an invalid credential."""
NO_WRITE = WEAK | {"nobody": 401, "reader": 401, "of_package": 401, "of_other_package": 401}
OAK = "/api/repos/forest/packages/oak"
PRIVATE_READ = WEAK | {"nobody": 404, "stranger": 404, "maintainer": 404}
PRIVATE_FETCH = PRIVATE_READ | dict.fromkeys(
    ("of_package", "of_other_package", "organization", "reader"), 404
)
OWNERS_ONLY = {"stranger": 403, "member": 403, "writer": 403, "organization": 403}
PRIVATE_WRITE = NO_WRITE | {"nobody": 404, "stranger": 404, "maintainer": 404, "member": 404}
ADMIN_ONLY = PRIVATE_WRITE | {"writer": 404, "organization": 403}
# Each write is built to fail in its last step, with 404 or 422. A caller that gets that far was
# authorized, and nothing changes for the next caller.
UNKNOWN = "9.9.9"
TABLE = [
    Row("GET", "/api", 200, BAD_KEYS),
    Row("GET", "/api/users/mara", 200, BAD_KEYS),
    Row("GET", "/api/users/me", 200, WEAK | {"nobody": 401, "organization": 404}),
    Row("GET", "/api/users/mara/test", 200, WEAK | {"nobody": 401}),
    Row("GET", "/api/packages", 200, WEAK),
    Row("GET", "/api/repos/hexpm/packages", 200, WEAK),
    Row("GET", "/api/packages/acorn", 200, WEAK),
    Row("GET", "/api/packages/acorn/releases/1.0.0", 200, WEAK),
    Row("GET", "/api/packages/acorn/releases/1.0.0/docs", 302, WEAK),
    Row("GET", "/api/packages/acorn/releases/2.0.0/docs", 404, WEAK),
    Row("GET", "/api/packages/acorn/owners", 200, WEAK),
    Row("GET", "/api/packages/acorn/owners/mara", 200, WEAK),
    Row("GET", "/api/packages/acorn/owners/otto", 404, WEAK),
    Row("GET", "/api/repos/forest/packages", 200, PRIVATE_READ),
    Row("GET", OAK, 200, PRIVATE_READ),
    Row("GET", f"{OAK}/releases/1.0.0", 200, PRIVATE_READ),
    Row("GET", f"{OAK}/releases/1.0.0/docs", 302, PRIVATE_READ),
    Row("GET", f"{OAK}/owners", 200, PRIVATE_READ),
    Row("GET", "/api/repos/unknown/packages/oak", 404, WEAK),
    Row(
        "POST",
        "/api/packages/acorn/releases",
        422,
        WEAK | OWNERS_ONLY | {"nobody": 401, "reader": 401, "of_other_package": 401},
    ),
    Row("POST", "/api/packages/fresh/releases", 422, NO_WRITE),
    Row(
        "POST",
        "/api/repos/forest/packages/oak/releases",
        422,
        NO_WRITE | {"stranger": 404, "maintainer": 404, "member": 404},
    ),
    Row(
        "POST",
        "/api/repos/forest/packages/fresh/releases",
        422,
        NO_WRITE | {"stranger": 404, "maintainer": 404, "member": 403},
    ),
    Row(
        "DELETE",
        f"/api/packages/acorn/releases/{UNKNOWN}",
        404,
        WEAK | OWNERS_ONLY | {"nobody": 401, "reader": 401, "of_other_package": 401},
    ),
    Row(
        "POST",
        "/api/packages/acorn/releases/1.0.0/retire",
        422,
        WEAK | OWNERS_ONLY | {"nobody": 403, "reader": 401, "of_other_package": 401},
    ),
    Row(
        "POST",
        "/api/packages/acorn/retire",
        422,
        WEAK | OWNERS_ONLY | {"nobody": 403, "reader": 401, "of_other_package": 401},
    ),
    Row(
        "POST",
        f"{OAK}/releases/1.0.0/retire",
        422,
        NO_WRITE | {"nobody": 404, "stranger": 404, "maintainer": 404, "member": 404},
    ),
    Row(
        "DELETE",
        f"/api/packages/acorn/releases/{UNKNOWN}/retire",
        404,
        WEAK | OWNERS_ONLY | {"nobody": 403, "reader": 401, "of_other_package": 401},
    ),
    Row(
        "POST",
        f"/api/packages/acorn/releases/{UNKNOWN}/docs",
        404,
        WEAK | OWNERS_ONLY | {"nobody": 403, "reader": 401, "of_other_package": 401},
    ),
    Row(
        "DELETE",
        f"/api/packages/acorn/releases/{UNKNOWN}/docs",
        404,
        WEAK | OWNERS_ONLY | {"nobody": 403, "reader": 401, "of_other_package": 401},
    ),
    Row(
        "PUT",
        "/api/packages/acorn/owners/otto",
        422,
        WEAK
        | OWNERS_ONLY
        | {"nobody": 403, "reader": 401, "of_other_package": 401, "maintainer": 403},
        {"level": "none"},
    ),
    Row(
        "DELETE",
        "/api/packages/acorn/owners/otto",
        422,
        WEAK
        | OWNERS_ONLY
        | {"nobody": 403, "reader": 401, "of_other_package": 401, "maintainer": 403},
    ),
    Row(
        "DELETE",
        f"{OAK}/owners/otto",
        422,
        NO_WRITE
        | {"nobody": 404, "stranger": 404, "maintainer": 404, "member": 404, "writer": 404}
        | {"organization": 403},
    ),
    Row("PUT", "/api/packages/unknown/owners/otto", 404, NO_WRITE | {"nobody": 404}),
    Row("GET", "/api/keys", 200, WEAK | {"nobody": 401, "organization": 404}),
    Row("GET", "/api/keys/unknown", 404, WEAK | {"nobody": 401}),
    Row(
        "POST",
        "/api/keys",
        422,
        NO_WRITE | {"organization": 404, "unverified": 422},
        {"name": ""},
    ),
    Row("DELETE", "/api/keys/unknown", 404, NO_WRITE),
    Row(
        "GET",
        "/api/orgs/forest/keys",
        200,
        WEAK | {"nobody": 401, "stranger": 404, "maintainer": 404},
    ),
    Row(
        "POST",
        "/api/orgs/forest/keys",
        422,
        NO_WRITE
        | {"unverified": 404, "stranger": 404, "maintainer": 404, "member": 404}
        | {"organization": 403},
        {"name": ""},
    ),
    Row("DELETE", "/api/orgs/forest/keys/unknown", 404, NO_WRITE | {"organization": 403}),
    Row("GET", "/api/orgs/unknown/keys", 404, WEAK | {"nobody": 401}),
    Row(
        "GET",
        "/api/auth?domain=api&resource=read",
        200,
        BAD_KEYS | {"nobody": 401, "unverified": 403, "fetcher": 401},
    ),
    Row("GET", "/api/openapi.yaml", 200, {}),
    Row("GET", "/api/schema/hub.json", 200, {}),
    Row("POST", "/api/short_url", 422, BAD_KEYS, {}),
    Row("GET", "/api/users/me/audit-logs", 200, WEAK | {"nobody": 401, "organization": 404}),
    Row("GET", "/api/packages/acorn/audit-logs", 200, WEAK),
    Row("GET", f"{OAK}/audit-logs", 200, PRIVATE_READ),
    Row("GET", "/api/packages/acorn/releases/1.0.0/download", 200, WEAK),
    Row("GET", f"{OAK}/releases/1.0.0/download", 200, PRIVATE_FETCH),
    Row("GET", "/api/packages/acorn/releases/1.0.0/docs/download", 200, WEAK),
    Row("GET", f"{OAK}/releases/1.0.0/docs/download", 200, PRIVATE_FETCH),
    Row("GET", f"{OAK}/owners/mara", 404, PRIVATE_READ),
    Row("PUT", f"{OAK}/owners/otto", 422, ADMIN_ONLY, {"level": "none"}),
    Row("DELETE", f"{OAK}/releases/{UNKNOWN}", 404, PRIVATE_WRITE | {"nobody": 401}),
    Row("DELETE", f"{OAK}/releases/{UNKNOWN}/retire", 404, PRIVATE_WRITE),
    Row("POST", f"{OAK}/retire", 422, PRIVATE_WRITE),
    Row("POST", f"{OAK}/releases/{UNKNOWN}/docs", 404, PRIVATE_WRITE),
    Row("DELETE", f"{OAK}/releases/{UNKNOWN}/docs", 404, PRIVATE_WRITE),
    Row("GET", "/api/orgs/forest/keys/unknown", 404, WEAK | {"nobody": 401}),
    Row("GET", "/api/repos", 200, WEAK),
    Row("GET", "/api/repos/hexpm", 200, WEAK),
    Row("GET", "/api/repos/forest", 200, PRIVATE_READ),
    Row("GET", "/api/repos/unknown", 404, WEAK),
    Row("GET", "/api/orgs", 200, WEAK),
    Row("GET", "/api/orgs/forest", 200, PRIVATE_READ),
    Row("GET", "/api/orgs/unknown", 404, WEAK),
    Row("GET", "/api/orgs/forest/audit-logs", 200, PRIVATE_READ),
    Row("GET", "/api/orgs/forest/members", 200, PRIVATE_READ),
    Row("GET", "/api/orgs/forest/members/mara", 200, PRIVATE_READ),
    Row("GET", "/api/orgs/forest/policies", 200, PRIVATE_READ),
    Row("GET", "/api/orgs/forest/policies/unknown", 404, PRIVATE_READ),
    Row("POST", "/api/orgs/forest", 422, ADMIN_ONLY, {"seats": "x"}),
    Row("POST", "/api/orgs/forest/members", 422, ADMIN_ONLY, {"name": "unknown"}),
    Row("POST", "/api/orgs/forest/members/mara", 422, ADMIN_ONLY, {"role": "king"}),
    Row("DELETE", "/api/orgs/forest/members/unknown", 204, ADMIN_ONLY),
    Row("GET", "/api/orgs/forest/rules", 200, ADMIN_ONLY),
    Row("POST", "/api/orgs/forest/rules", 422, ADMIN_ONLY, {}),
    Row("DELETE", "/api/orgs/forest/rules/unknown", 404, ADMIN_ONLY),
    Row("PUT", "/api/orgs/forest/policies/X", 422, ADMIN_ONLY, {}),
    Row("DELETE", "/api/orgs/forest/policies/unknown", 404, ADMIN_ONLY),
]


async def request_row(caller: Person, row: Row) -> Response:
    upload = row.method == "POST" and row.path.endswith(("/releases", "/docs"))
    data = b"no archive" if upload else None
    return await caller.request(row.method, row.path, json=row.body, data=data)
