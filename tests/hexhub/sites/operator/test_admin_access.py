"""Who can obtain and use the `admin` and `admin:read` permissions."""

from dataclasses import replace
from datetime import timedelta

import aiohttp
import msgspec
import pytest

from cluster import Node, NoLeader, Store
from hexhub.backup.archive import write
from hexhub.domain.accounts import permissions, two_factor
from hexhub.domain.accounts.scopes import CLI_CLIENT_ID
from hexhub.domain.auth import principals
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles
from hexhub.schema import Token
from tests.hexhub import grants, hubs
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person
from tests.hexhub.packages import docs, package

PASSWORD = "correct horse battery"
WHOAMI, NOTICE = "/api/admin/whoami", "/api/admin/notice"
CONSENT = "/oauth/device/authorize"


@pytest.fixture
async def root(hub):
    return await hub.user("root", admin=True, password=PASSWORD, permissions=("admin",))


async def log_in(hub, name, scope="admin"):
    device = await grants.device(hub, scope, CLI_CLIENT_ID)
    await grants.approve(hub, name, device["user_code"])
    return (await grants.poll(hub, device["device_code"], CLI_CLIENT_ID)).value


async def statuses(*callers):
    return [(await caller.get(WHOAMI)).status for caller in callers]


async def browser_of(hub, name):
    browser = Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return browser


@pytest.mark.usefixtures("root")
async def test_other_credentials_of_an_administrator_cannot_use_or_grant_it(hub):
    key = await hub.key("root", "api", "repositories", "hub")
    token = grants.bearer(hub, "root", await grants.authorize_device(hub, "root"))
    password, both = hub.basic("root", PASSWORD), await hub.key("root", "api", "admin")
    exchanged = grants.bearer(hub, "root", await grants.exchange(hub, both))
    assert await statuses(key, token, password, exchanged) == [403] * 4
    assert (await (await browser_of(hub, "root")).get(WHOAMI)).status == 401
    for caller in (key, password, await hub.key("root", "api", "admin:read")):
        for resource in (None, "read"):
            body = {"name": "x", "permissions": [{"domain": "admin", "resource": resource}]}
            assert (await caller.post("/api/keys", body)).status == 403


async def test_only_the_cli_client_gets_the_scope(hub, root):
    body = {"client_id": grants.MIX, "scope": "admin", "client_secret": root.authorization}
    body["grant_type"] = "client_credentials"
    for step in ("token", "device_authorization"):
        assert (await hub.nobody.post(f"/api/oauth/{step}", body)).value["error"] == "invalid_scope"
    exchange = await hub.nobody.post("/api/oauth/token", body | {"client_id": CLI_CLIENT_ID})
    assert exchange.value["error"] == "unauthorized_client"
    client = {"name": "app", "redirect_uris": ["https://example.org/"], "scopes": ["admin"]}
    assert "scopes" in (await root.post("/api/admin/clients", client)).errors


@pytest.mark.usefixtures("root")
async def test_role_and_client_are_checked_on_every_use(hub):
    await log_in(hub, "root")
    with hub.hub.store.view() as view:
        actor = principals.of_token(view, next(view.scan(Token)), hub.hub.now())
    demoted = replace(actor, user=msgspec.structs.replace(actor.user, admin=False))
    foreign = replace(actor, token=msgspec.structs.replace(actor.token, client=grants.MIX))
    allowed = [permissions.allows(each, "admin") for each in (actor, demoted, foreign)]
    assert allowed == [True, False, False]


async def test_only_an_administrator_can_own_the_key(hub, root):
    await hub.organization("acme", await hub.user("mara"))
    for owner, status in (({"user": "mara"}, 422), ({"org": "acme"}, 422), ({"user": "root"}, 201)):
        body = {"name": "x", "permissions": [{"domain": "admin"}]} | owner
        assert (await root.post("/api/admin/keys", body)).status == status


@pytest.mark.usefixtures("root")
async def test_key_form_creates_admin_keys_for_administrators(hub):
    await hub.user("mara", password=PASSWORD)
    for name, status in (("mara", 422), ("root", 200)):
        browser = await browser_of(hub, name)
        page = await browser.send(
            "/dashboard/keys", "/dashboard/keys", name="a", admin="admin:read"
        )
        assert (page.status, "Admin API access" in page.text) == (status, name == "root")
    key = await (await hub.key("root", "api")).get("/api/keys/a")
    assert key.value["permissions"] == [{"domain": "admin", "resource": "read"}]


@pytest.mark.usefixtures("root")
async def test_consent_requires_the_role_and_two_factor_authentication(hub):
    await hub.user("mara", password=PASSWORD)
    user, admin = await browser_of(hub, "mara"), await browser_of(hub, "root")
    await grants.second_factor(hub, "mara")
    device = await grants.device(hub, "admin", CLI_CLIENT_ID)
    url, form = f"{CONSENT}?user_code={device['user_code']}", {"decision": "approve"}
    assert "Only a hub administrator" in (await user.get(url)).text
    assert "Take full control of this hub" in (await admin.get(url)).text
    for browser in (user, admin):
        assert (await browser.send(url, CONSENT, scope__admin="on", **form)).status == 422

    await grants.second_factor(hub, "root")
    assert (await admin.send(url, CONSENT, **form)).status == 200
    tokens = (await grants.poll(hub, device["device_code"], CLI_CLIENT_ID)).value
    cli = grants.bearer(hub, "root", tokens)
    assert (await cli.put(NOTICE, {"text": "Hello"})).status == 200
    assert (await cli.get("/api/keys")).status == 401
    reader = grants.bearer(hub, "root", await log_in(hub, "root", "admin:read"))
    assert (await reader.get(WHOAMI)).value["permission"] == "admin:read"
    assert (await reader.delete(NOTICE)).status == 403
    await hub.hub.store.transact(two_factor.disable, OPERATOR, "root", hub.hub.now())
    assert (await cli.delete(NOTICE)).status == 403


async def test_mandatory_two_factor_authentication_applies_to_keys(hub, root):
    hub.hub.access_settings.require_two_factor = True
    assert (await root.delete(NOTICE)).status == 403
    await grants.second_factor(hub, "root")
    assert (await root.delete(NOTICE)).status == 200


@pytest.mark.parametrize("source", ["manual", "group"])
async def test_promotion_does_not_restore_what_demotion_revoked(hub, root, source):
    async def set_admin(admin):
        if source == "manual":
            return await root.post("/api/admin/users/mara/admin", {"admin": admin})
        groups = {"mara": ["ops"] * admin}
        return await hub.hub.store.transact(
            group_roles.apply_to_each, groups, group_roles.SCIM, hub.hub.now()
        )

    await hub.user("mara")
    await root.post("/api/admin/sso/groups", {"group": "ops", "right": "admin"})
    await set_admin(True)
    key, mixed = await hub.key("mara", "admin"), await hub.key("mara", "api", "admin:read")
    tokens = await log_in(hub, "mara")
    cli = grants.bearer(hub, "mara", tokens)
    assert await statuses(key, mixed, cli) == [200] * 3
    for admin in (False, True):
        await set_admin(admin)
        assert await statuses(key, mixed, cli) == [401, 403, 401]
    assert (await grants.refresh(hub, tokens["refresh_token"], CLI_CLIENT_ID)).status == 400
    assert (await mixed.get("/api/users/me")).status == 200


async def test_suspension_pauses_keys_and_revokes_logins(hub, root):
    key = await hub.user("mara", admin=True, permissions=("admin",))
    cli = grants.bearer(hub, "mara", await log_in(hub, "mara"))
    await root.post("/api/admin/users/mara/suspend")
    assert await statuses(key, cli) == [401, 401]
    await root.post("/api/admin/users/mara/resume")
    assert await statuses(key, cli) == [200, 401]


async def test_demotion_applies_to_a_request_whose_body_is_still_arriving(hub, root):
    mara = await hub.user("mara", admin=True, permissions=("admin",))
    path = "/api/admin/users/mara/admin"

    async def body():
        await root.post(path, {"admin": False})
        yield b'{"admin": true}'

    headers = {"Authorization": mara.authorization, "Content-Type": "application/json"}
    async with hub.session.post(hub.url + path, data=body(), headers=headers, expect100=True) as r:
        assert r.status == 401


@pytest.mark.parametrize("kind", ["release", "docs"])
async def test_suspension_applies_to_an_upload_that_is_still_arriving(hub, root, kind):
    mara = await hub.user("mara", admin=True, permissions=("admin",))
    content = package("core") if kind == "release" else docs()

    async def body():
        await root.post("/api/admin/users/mara/suspend")
        yield content

    url = f"{hub.url}/api/admin/import/{kind}?user=root&package=core&version=1.0.0"
    headers = {"Authorization": mara.authorization, "Content-Length": str(len(content))}
    async with hub.session.post(url, data=body(), headers=headers, expect100=True) as response:
        assert response.status == 401


@pytest.mark.extended
@pytest.mark.parametrize("credential", ["key", "login"])
@pytest.mark.parametrize("event", ["suspend", "delete", "admin", "refresh"])
async def test_backup_download_ends_with_the_callers_access(
    hub, root, monkeypatch, credential, event
):
    key = await hub.user("mara", admin=True, permissions=("admin", "api"))
    await grants.second_factor(hub, "mara")
    tokens = await log_in(hub, "mara")
    caller = key if credential == "key" else grants.bearer(hub, "mara", tokens)

    async def stream(*_, **__):
        yield b"before"
        if event == "refresh":
            hub.clock.ahead = timedelta(hours=1)
            response = await grants.refresh(hub, tokens["refresh_token"], CLI_CLIENT_ID)
        else:
            body = {"admin": False} if event == "admin" else {}
            response = await root.post(f"/api/admin/users/mara/{event}", body)
        assert response.status == 200
        yield b" after"

    monkeypatch.setattr(write, "stream", stream)
    if event == "refresh":
        assert (await caller.post("/api/admin/backup")).body == b"before after"
    else:
        with pytest.raises(aiohttp.ClientPayloadError):
            await caller.post("/api/admin/backup")


async def test_only_the_cluster_status_is_served_without_a_leader(root, monkeypatch):
    async def no_leader(store):
        raise NoLeader

    with monkeypatch.context() as patch:
        patch.setattr(Node, "lease_valid", lambda node: False)
        patch.setattr(Node, "allows_stale_reads", lambda node: True)
        patch.setattr(Store, "barrier", no_leader)
        assert (await root.get("/api/admin/users")).status == 503
        assert (await root.post("/api/admin/cluster/drain")).status == 503
        assert (await root.get("/api/admin/cluster")).status == 200


async def test_setting_disables_every_administrative_endpoint(tmp_path):
    async with hubs.running(tmp_path, hexhub_admin_api="false") as hub:
        root = await hub.user("root", admin=True, permissions=("admin", "api", "hub"))
        for response in (
            await root.get(WHOAMI),
            await Person(hub, None, "unknown").get(WHOAMI),
            await root.get("/api/admin/configuration"),
            await root.put("/api/admin/configuration", {}),
            await root.post("/api/cluster/leave"),
        ):
            assert (response.status, b"HEXHUB_ADMIN_API" in response.body) == (403, True)


@pytest.mark.extended
@pytest.mark.parametrize("proxy", ["127.0.0.1", "127.0.0.9"])
async def test_networks_apply_to_the_client_behind_a_trusted_proxy(tmp_path, proxy):
    settings = {"hexhub_admin_networks": "127.0.0.0/8, 192.0.2.0/24", "behind_proxy": proxy}
    async with hubs.running(tmp_path, **settings) as hub:
        root = await hub.user("root", admin=True, permissions=("admin",))
        assert (await root.get(WHOAMI)).status == 200
        inside = await root.get(WHOAMI, X_Forwarded_For="192.0.2.7")
        assert inside.status == (200 if proxy == "127.0.0.1" else 403)
        for hops in ("203.0.113.5", "192.0.2.7, 203.0.113.5", "203.0.113.5:4711", "unknown"):
            assert (await root.get(WHOAMI, X_Forwarded_For=hops)).status == 403, hops
        assert (await root.get(WHOAMI, Forwarded="for=203.0.113.5")).status == 403
