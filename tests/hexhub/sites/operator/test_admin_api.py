"""The admin API: audit records, pagination, input validation and OpenAPI."""

import inspect
import re
from itertools import count
from urllib.parse import quote, urlencode, urljoin

import pytest

from hexhub.domain.accounts import publisher_authority
from hexhub.schema import AuditRecord, Owner, Publisher
from hexhub.services.webhook_delivery.webhooks_payloads import summarize
from hexhub.sites import operator
from hexhub.sites.operator.framework.pipeline import LOCAL, READ
from hexhub.sites.operator.framework.specs import spec_of
from tests.hexhub import grants, hubs
from tests.hexhub.packages import docs, package
from tests.support.polling import eventually

API = "/api/admin"
ROUTES = sorted(
    (route for route in operator.routes() if route.allow is not LOCAL),
    key=lambda route: route.pattern.endswith(("/remove", "/delete")),
)
SECRET = "do-not-disclose-this-value"
serial = count()
VALUES = {
    "secret_scan_ignore": ["test/*"],
    **dict.fromkeys(("organization", "repository", "org"), "acme"),
    **dict.fromkeys(("user", "username", "who", "admin"), "mara"),
    **dict.fromkeys(("name", "package", "pattern"), "core"),
    "version": "1.0.0",
    "email": "new@example.org",
    "role": "read",
    "reason": "other",
    "url": "https://localhost:1/x",
    "network": "192.0.2.0/24",
    "rule": "block",
    "kind": "deny",
    "right": "acme:read",
    "issuer": "github",
    "claims": {"repository": "acme/core"},
    "redirect_uris": ["https://localhost/"],
    "scopes": ["api"],
    "files": [],
    "advisories": [],
    "permission": {"domain": "api"},
    "text": "Hello",
    "group": "ops",
    "act": "reject",
    "path": "names",
    "at": "2026-01-01T00:00:00Z",
    "advisory": "CVE-2026-1234",
}


async def populate(hub):
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    assert (await mara.publish(package("core"), repository="acme")).status == 201
    return await hub.user("root", admin=True, permissions=("admin",))


@pytest.fixture
async def root(hub):
    return await populate(hub)


def records(hub):
    with hub.hub.store.view() as view:
        return list(view.scan(AuditRecord))


async def send(caller, route, **changed):
    """Call a route with plausible parameters, except those in `changed`."""
    spec, values = spec_of(route.handler), dict(VALUES)
    if route.pattern.startswith("/users/"):
        values["name"] = "mara"
    if route.pattern.endswith("/owners/{who}"):
        values["who"] = "root"  # a later import route removes mara
    if route.pattern == "/issuers":
        values["kind"] = "github"
    if route.pattern.endswith("/only"):
        values["only"] = True
    if route.pattern == "/public-packages/{name}":
        values["allowed"] = True
    if spec.body.get("admin") is bool:
        del values["admin"]
    if route.pattern == "/import/release":
        values["version"] = f"2.0.{next(serial)}"
    data = package("core", values["version"]) if spec.upload else None
    values |= changed
    path = re.sub(r"\{(\w+)\}", lambda m: quote(str(values.get(m[1], "xyz")), ""), route.pattern)
    query = urlencode({name: values[name] for name in spec.query if name in values})
    body = {name: values[name] for name in spec.body if name in values}
    return await caller.request(route.method, f"{API}{path}?{query}", json=body or None, data=data)


@pytest.mark.extended
async def test_every_change_is_attributed_to_the_administrator(hub, root):
    await grants.second_factor(hub, "mara")
    owner = Owner(repository="acme", package="core", username="root")
    await hub.hub.store.transact(lambda tx: tx.put(owner))
    unaudited = []
    for route in ROUTES:
        before = len(records(hub))
        response = await send(root, route)
        added = records(hub)[before:]
        assert response.headers["Cache-Control"] == "no-store"
        assert {(r.by, r.key, r.ip) for r in added} <= {("user:root", "test", "127.0.0.1")}, route
        if route.allow is READ:
            assert added == [], route
        elif route.method != "GET" and response.status < 300 and not added:
            unaudited.append(f"{route.method} {route.pattern}")
    # Three receive empty lists. A prefetch only fills the cache.
    assert unaudited == [
        "POST /advisories",
        "PUT /setup",
        "POST /import/advisories",
        "POST /sources/fetch",
    ]


async def test_audit_records_name_the_affected_account_and_no_secret(hub, root):
    await grants.second_factor(hub, "mara")
    await root.post(f"{API}/users/mara/two-factor/off")
    assert records(hub)[-1].params["target_user"] == "mara"
    assert re.fullmatch(r"root .*mara.*", summarize(records(hub)[-1]))
    assert (await root.post(f"{API}/backup", {"passphrase": SECRET})).status == 200
    assert records(hub)[-1].params["parameters"] == {"passphrase": "[redacted]"}
    await root.post(f"{API}/storage/sweep", {"dry_run": True})
    assert records(hub)[-1].params["operation"] == "POST /backup"
    await root.post(f"{API}/import/docs?repository=acme&package=core&version=1.0.0", data=docs())
    assert (records(hub)[-1].action, records(hub)[-1].by) == ("docs.publish", "user:root")


async def test_read_permission_discloses_no_secret(hub, root):
    hook = await root.post(f"{API}/hooks?org=acme", {"url": f"https://localhost:1/{SECRET}"})
    invitation = await root.post(
        f"{API}/orgs/acme/invitations", {"email": "a@example.org", "role": "admin"}
    )
    reset = await root.post(f"{API}/users/mara/password")
    await root.post(f"{API}/users/root/password", {"password": SECRET})
    secrets = [SECRET, "$argon2", "PRIVATE KEY", root.authorization, hook.value["secret"]]
    secrets += [response.value["link"][-20:] for response in (invitation, reset)]
    reader = await hub.key("root", "admin:read")
    for route in ROUTES:
        response = await send(reader, route, id=hook.value["id"])
        assert (response.status == 403) == (route.allow is not READ), route
        assert [each for each in secrets if each.encode() in response.body] == [], route


async def test_administrator_cannot_approve_their_own_release(hub, root):
    await root.post(f"{API}/orgs/acme/members", {"name": "root", "role": "admin"})
    await root.request("PATCH", f"{API}/orgs/acme/publishing", json={"approvals": 1})
    issued = await root.post(f"{API}/keys", {"name": "issued", "user": "mara"})
    for version, publisher, status in (
        ("2.0.0", await hub.key("root", "api"), 403),
        ("3.0.0", hubs.Person(hub, "mara", issued.value["secret"]), 403),
        ("4.0.0", await hub.key("mara", "api"), 200),
    ):
        await publisher.publish(package("core", version), repository="acme")
        assert (await root.post(f"{API}/staged/acme/core/{version}/approve")).status == status


async def test_publisher_added_with_an_admin_key_can_fetch(hub, root):
    await root.post(f"{API}/issuers", {"name": "ci", "url": VALUES["url"], "kind": "github"})
    body = {"issuer": "ci", "claims": VALUES["claims"], "repositories": ["acme"]}
    assert (await root.post(f"{API}/publishers/acme/core", body)).status == 201
    with hub.hub.store.view() as view:
        assert (
            publisher_authority.fetch_problem(
                view, next(view.scan(Publisher)), "acme", hub.hub.now()
            )
            is None
        )


async def test_invitation_is_valid_while_its_sender_administers_the_hub(hub, root):
    sender = await hub.user("otto", admin=True, permissions=("admin",))
    path = f"{API}/orgs/acme/invitations"
    await sender.post(path, {"email": "a@example.org", "role": "admin"})
    assert len((await root.get(path)).value) == 1
    await root.post(f"{API}/users/otto/admin", {"admin": False})
    assert (await root.get(path)).value == []


async def test_access_review_lists_a_former_administrators_keys_for_others(hub, root):
    creator = await hub.user("otto", admin=True, permissions=("admin",))
    for owner in ("mara", "otto"):
        await creator.post(f"{API}/keys", {"name": "issued", "user": owner})
    assert (await root.get(f"{API}/grants/review")).value == []
    await root.post(f"{API}/users/otto/admin", {"admin": False})
    for found in (
        (await root.get(f"{API}/grants/review")).value,
        (await root.get(f"{API}/users/otto/access")).value["grants"],
    ):
        assert [each["command"] for each in found] == ["hexhub key revoke issued --user mara"]


async def test_link_header_leads_through_all_pages_and_keeps_filters(hub, root):
    for _ in range(3):
        await hub.key("mara", "api")
    url, pages = f"{API}/keys?user=mara&per_page=2", []
    while url:
        response = await root.get(url)
        pages.append([key["name"] for key in response.value])
        link = re.fullmatch(r'<(.+)>; rel="next"', response.headers.get("Link", ""))
        url = link and urljoin(url, link[1])
    assert pages == [["test", "test-2"], ["test-3", "test-4"]]
    assert (await root.get(f"{API}/users?page=999999999&per_page=999999999")).value == []
    for query in ("page=0", "page=x", "per_page=-1", "page=" + "9" * 5000):
        assert (await root.get(f"{API}/users?{query}")).status == 400


@pytest.mark.extended
@pytest.mark.parametrize(
    ("path", "removal"),
    [
        ("/users?", "/users/aaa/delete"),
        ("/orgs/acme/members?", "/users/aaa/delete"),
        ("/orgs?", "/orgs/aaa_org/remove"),
        ("/packages?", "/repos/acme/packages/aaa/remove"),
        ("/packages?repository=acme&", "/repos/acme/packages/aaa/remove"),
    ],
)
async def test_deletion_between_pages_skips_no_other_item(hub, root, path, removal):
    mara = await hub.key("mara", "api")
    await hub.user("aaa")
    await hub.organization("aaa_org", mara)
    await root.post(f"{API}/orgs/acme/members", {"name": "aaa", "role": "read"})
    await mara.publish(package("aaa"), repository="acme")
    await mara.publish(package("public"))
    expected = (await root.get(API + path)).value
    url = f"{API}{path}per_page=1"
    assert (await root.get(f"{url}&page=2")).value == expected[1:2]
    response = await root.get(url)
    body = {"reason": "obsolete"} if removal.endswith("/remove") else {}
    assert (await root.post(API + removal, body)).status == 200
    found = response.value
    while link := re.search("<(.+)>", response.headers.get("Link", "")):
        response = await root.get(urljoin(url, link[1]))
        found += response.value
    assert found == expected


async def test_eviction_between_pages_skips_no_other_file(pair):
    # The list must also include files that were served but are still being stored.
    pair.hub.timings.mirror_store_delay_s = 0.3
    root = await pair.hub.user("root", admin=True, permissions=("admin",))
    for name in ("aaa", "bbb", "ccc"):
        await pair.publish(name, "1.0.0")
    for name in ("aaa", "ccc", "bbb"):
        assert (await pair.get(f"/repo/packages/{name}")).status == 200
    url, found = f"{API}/mirror/kept?per_page=1", []
    while url:
        response = await root.get(url)
        found.append(response.value[0]["path"])
        assert (await root.post(f"{API}/mirror/evict", {"path": found[-1]})).status == 200
        link = re.search("<(.+)>", response.headers.get("Link", ""))
        url = link and urljoin(url, link[1])
    assert found == ["names", "packages/aaa", "packages/bbb", "packages/ccc"]


async def test_read_routes_change_only_bookkeeping_tables(hub, root):
    changed = set()
    hub.hub.store.notify_subscribers()
    hub.hub.store.subscribe(lambda change: changed.update(row.__name__ for row, _ in change.keys))
    for route in ROUTES:
        if route.allow is READ:
            await send(root, route)
    await root.post(f"{API}/names/reserved", {"pattern": "last"})
    await eventually(lambda: "ReservedName" in changed)
    assert {name for name in changed if not name.startswith("Audit")} <= {"KeyUse", "ReservedName"}


async def test_ambiguous_requests_change_nothing(hub, root):
    before, path = len(records(hub)), f"{API}/users/mara/admin"
    assert "admin" in (await root.post(path, {"admn": False})).errors["admn"]
    assert (await root.post(path, {"dry_run": True})).status == 400
    assert (await root.post(path, [{"admin": False}])).status == 400
    assert (await root.post(f"{API}/names/allowed", {"repository": "acme"})).status == 422
    for kind in ("text/plain", "application/x-www-form-urlencoded"):
        response = await root.post(path, {"admin": False}, headers={"Content-Type": kind})
        assert response.status == 400
    assert len(records(hub)) == before


MALFORMED = ("a\0b", "9" * 5000, 10**30, [{"x": [1]}], "0001-01-01T00:00:00+23:00")
MORE_MALFORMED = (None, "", "é\n*", -1, 1.5, True, {"repository": [None]}, ["\0"], "\ud7ff" * 200)


@pytest.mark.release
@pytest.mark.parametrize("values", [MALFORMED, MORE_MALFORMED])
async def test_malformed_parameters_cause_no_server_error(tmp_path, values):
    async with hubs.running(
        tmp_path,
        upstream_enabled="true",
        offline="true",
        upstream_repo_url="http://127.0.0.1:1",
        upstream_api_url="http://127.0.0.1:1",
    ) as hub:
        root, failed = await populate(hub), []
        for route in ROUTES:
            spec = spec_of(route.handler)
            for name in (*re.findall(r"\{(\w+)\}", route.pattern), *spec.query, *spec.body):
                for value in values:
                    response = await send(root, route, **{name: value})
                    if response.status == 500:
                        failed.append(f"{route.pattern} {name}={value!r:.30}")
        assert not failed, "\n".join((*failed, *(fault[-500:] for fault in hub.faults)))


def test_declarations_match_the_handlers():
    for route in operator.routes():
        source, spec = inspect.getsource(route.handler), spec_of(route.handler)
        assert not re.search(r"(body|query)\.get\(|flag\(call", source), "declare a parameter"
        if route.allow is not LOCAL:
            assert (spec.returns != "any") == (spec.produces == hubs.JSON), route
        paginates_itself = "list_page(" in source or "table_page(" in source
        assert paginates_itself == (spec.paginated and spec.read is None), route
        assert route.allow.operator, route
        assert "OPERATOR" not in source, route


@pytest.mark.release
async def test_openapi_document_describes_every_remote_route(hub):
    import schemathesis

    document = (await hub.nobody.get(f"{API}/openapi.json")).value
    schemathesis.openapi.from_dict(document).validate()
    paths = document["paths"]
    ids = {operation["operationId"] for path in paths.values() for operation in path.values()}
    assert len(ids) == len(ROUTES)
    assert all(paths[route.pattern][route.method.lower()]["summary"] for route in ROUTES)
    create = paths["/users"]["post"]
    created = create["responses"]["201"]["content"][hubs.JSON]["schema"]
    assert created["properties"]["link"] == {"type": ["string", "null"]}
    assert create["requestBody"]["content"][hubs.JSON]["schema"]["required"] == ["name", "email"]
    assert create["security"] == [{"bearer": ["admin"]}]
    parameters = paths["/users"]["get"]["parameters"]
    assert [each["name"] for each in parameters if each["in"] == "query"] == [
        "after",
        "page",
        "per_page",
    ]
