"""The control socket validates every request as the admin API does."""

import re

import aiohttp
import pytest

from hexhub.runtime.local import control_socket
from hexhub.schema import AuditRecord
from hexhub.sites import operator
from hexhub.sites.operator.framework.pipeline import LOCAL
from hexhub.sites.operator.framework.specs import JSON, is_required, spec_of
from tests.hexhub.cli.commands import operated


def invalid_bodies(spec):
    """Yield bodies that a declaration excludes, each with the status and the field of its error."""
    if not spec.checks_unknown_fields:
        yield {"admn": False}, 422, "admn"
    if not spec.has_dry_run:
        yield {"dry_run": True}, 400, None
    for name, kind in spec.body.items():
        if is_required(kind):
            yield {}, 422, name
        if kind is bool:
            yield {name: None}, 422, name


@pytest.mark.extended
async def test_both_transports_reject_what_a_declaration_excludes(tmp_path):
    async with operated(tmp_path, rate_limits="false") as node:
        root = await node.hub.user("root", admin=True, permissions=("admin",))
        await node.hub.user("mara")

        def count_records():
            with node.hub.hub.store.view() as view:
                return sum(1 for _ in view.scan(AuditRecord))

        before = count_records()
        with control_socket.short_path(tmp_path / "data") as socket:
            async with aiohttp.ClientSession(connector=aiohttp.UnixConnector(str(socket))) as local:
                for route in operator.routes():
                    spec, path = spec_of(route.handler), re.sub(r"\{\w+\}", "mara", route.pattern)
                    if route.method != "GET":
                        response = await local.request(
                            route.method, f"http://hub{path}?tenant=acme"
                        )
                        assert (response.status, "tenant" in await response.text()) == (400, True)
                    if route.method == "GET" or spec.upload:
                        continue
                    for body, status, field in invalid_bodies(spec):
                        case = route.method, path, body
                        response = await local.request(route.method, f"http://hub{path}", json=body)
                        value = await response.json()
                        assert response.status == status, (case, value)
                        assert field is None or field in value["errors"], (case, value)
                        if route.allow is not LOCAL:
                            remote = await root.request(
                                route.method, f"/api/admin{path}", json=body
                            )
                            assert (remote.status, remote.value) == (status, value), case
                for query, body, content_type in (
                    ("", b'[{"admin": false}]', JSON),
                    ("", b'{"admin": false}', "text/plain"),
                    ("?admn=false", b"{}", JSON),
                ):
                    path = f"/users/mara/admin{query}"
                    sent = {"data": body, "headers": {"Content-Type": content_type}}
                    assert (await local.post(f"http://hub{path}", **sent)).status == 400
                    assert (await root.request("POST", f"/api/admin{path}", **sent)).status == 400
        assert count_records() == before


async def test_a_mistake_never_selects_the_wider_permission(hub):
    root = await hub.user("root", admin=True, permissions=("admin", "api"))
    await hub.organization("acme", await hub.user("mara"))
    typo, key = {"domain": "api", "resourse": "read"}, {"name": "new", "user": "mara"}
    for path, body, status, named in (
        ("/admin/repos/acme/packages/core/remove?version=1.0.0", {"reason": "x"}, 400, "version"),
        ("/admin/users/mara/disable?preview=1", {}, 400, "preview"),
        ("/admin/keys?expires=60", key, 400, "expires"),
        ("/keys", key | {"permissions": [{"domain": "api", "source": "read"}]}, 422, "source"),
        ("/admin/users/mara/admin", {"admin": None}, 422, "admin"),
        ("/admin/keys", key | {"permissions": [typo]}, 422, "unknown field 'resourse'"),
        ("/admin/keys/test/permissions", {"user": "mara", "permission": typo}, 422, "resourse"),
        ("/keys", {"name": "new", "permissions": [typo]}, 422, "resourse"),
        ("/admin/keys?expires_s=60", key, 400, "JSON body"),
        (
            "/admin/hooks?organization=acme",
            {"url": "http://127.0.0.1/hook"},
            400,
            "accepts: org",
        ),
        ("/admin/hooks?org=", {"url": "http://127.0.0.1/hook"}, 400, "org is empty"),
        ("/admin/retention/acme/run?package=", {}, 400, "package is empty"),
        ("/admin/import/owner?repository=", {}, 400, "repository is empty"),
    ):
        response = await root.post(f"/api{path}", body)
        assert (response.status, named in response.body.decode()) == (status, True), response
    released = {
        "org": None,
        "expires_s": None,
        "permissions": [{"domain": "api", "resource": None}],
    }
    assert (await root.post("/api/admin/keys", key | released)).status == 201
    # Earlier CLIs send `user` with every import request.
    owner = {"package": "missing", "username": "mara"}
    assert (await root.post("/api/admin/import/owner?user=mara", owner)).status == 404


async def test_values_that_cannot_widen_a_change_are_accepted(hub):
    root = await hub.user("root", admin=True, permissions=("admin", "api"))
    for query in ("org=", "ticket=7"):
        body = {"name": "new", "user": "root", "org": "", "permissions": None}
        created = await root.post("/api/admin/keys", body)
        assert created.value["key"]["permissions"] == ["api"]
        assert (await root.delete(f"/api/admin/keys/new?user=root&{query}")).status == 200
    annotated = {"name": "new", "permissions": [{"domain": "api", "source": "ci"}]}
    assert (await root.post("/api/keys", annotated)).status == 201


async def test_an_empty_org_creates_no_hub_wide_webhook(tmp_path):
    async with operated(tmp_path) as node:
        refused = await node("hook", "add", "http://127.0.0.1/hook", "--org", "")
        assert (refused.code, "must not be empty" in refused.err) == (2, True)
        assert (await node("hook", "list", "--json")).out.strip() == "[]"
        assert (await node("hook", "list", "--org", "")).code == 0


async def test_an_empty_condition_still_counts_as_omitted(tmp_path):
    async with operated(tmp_path) as node:
        await node.hub.organization("acme", await node.hub.user("mara"))
        await node("issuer", "add", "ci", node.hub.url, "--kind", "github")
        options = ("--issuer=ci", "--claim=repository=a/b", "--workflow=a.yml", "--environment=")
        added = await node("publisher", "add", "acme/core", *options)
        assert added.code == 0, added
