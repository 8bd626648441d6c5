"""The hub's side of the setup command: the script, a credential's profile, and the device grant."""

from datetime import timedelta

import pytest

from hexhub.domain.auth import oauth_clients
from hexhub.schema import Key, Session, Token
from hexhub.snippets import setup_script
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package

PASSWORD = "correct horse battery"
SETUP, HEX = oauth_clients.SETUP.client_id, next(iter(oauth_clients.SEEDED))


@pytest.fixture
async def mara(hub):
    user = await hub.user("mara", password=PASSWORD)
    for name in ("acme", "zeta"):
        await hub.organization(name, user)
    await hub.organization("hidden", await hub.user("olaf"))
    return user


async def start(hub, client=SETUP, scope="api:read repositories", name="laptop"):
    fields = {"client_id": client, "scope": scope, "name": name}
    return (await hub.nobody.post("/api/oauth/device_authorization", fields)).value


async def approve(hub, started):
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    consent = await browser.open(f"/oauth/device/authorize?user_code={started['user_code']}")
    await browser.submit(consent, "/oauth/device/authorize", decision="approve")
    return consent.text


async def poll(hub, started, client=SETUP):
    fields = {"grant_type": oauth_clients.DEVICE, "device_code": started["device_code"]}
    return (await hub.nobody.post("/api/oauth/token", fields | {"client_id": client})).value


async def test_an_approval_issues_one_named_read_only_key_for_a_year(hub, mara):
    started = await start(hub, name="mara's/laptop")
    assert (await poll(hub, started))["error"] == "authorization_pending"
    assert "read-only API key that is valid for one year" in await approve(hub, started)

    laptop = Person(hub, "mara", (await poll(hub, started))["access_token"])

    assert (await poll(hub, started))["error"] == "invalid_grant"
    with hub.hub.store.view() as view:
        (key,) = [each for each in view.scan(Key) if each.name == "hexhub-setup mara-s-laptop"]
        assert not any(view.scan(Token))
        assert SETUP not in {each.client for each in view.scan(Session)}
    assert (key.revoke_at - key.created_at, key.owner) == (timedelta(days=365), "user:mara")
    for path in ("/repos/zeta/names", "/api/repos/acme/packages"):
        assert (await laptop.get(path)).status == 200
    assert (await laptop.publish(package("core"), repository="acme")).status == 401
    assert (await laptop.post("/api/keys", {"name": "another"})).status == 401


async def test_only_the_approval_of_the_setup_creates_a_key(hub, mara):
    assert (await start(hub, scope="api"))["error"] == "invalid_scope"
    await approve(hub, started := await start(hub, HEX))
    assert (await poll(hub, started))["error"] == "invalid_client"
    reader = Person(hub, "mara", "Bearer " + (await poll(hub, started, HEX))["access_token"])
    assert (await reader.post("/api/keys", {"name": "another"})).status == 401

    await approve(hub, started := await start(hub))
    await hub.disable("mara")
    assert "access_token" not in await poll(hub, started)


async def test_only_a_setup_key_can_revoke_itself(hub, mara):
    await approve(hub, started := await start(hub))
    issued = (await poll(hub, started))["access_token"]
    for secret, status in ((issued, 401), (issued, 401), (mara.authorization, 200)):
        fields = {"client_id": SETUP, "token": secret}
        assert (await hub.nobody.post("/api/oauth/revoke", fields)).status == 200
        assert (await Person(hub, "mara", secret).get("/setup/profile")).status == status


@pytest.mark.extended
@pytest.mark.parametrize(
    ("owner", "permission", "organizations", "reads_api"),
    [
        ("mara", "repositories", ["acme", "zeta"], False),
        ("mara", "repository:zeta", ["zeta"], False),
        ("mara", "api:read", [], True),
        ("acme", "repository:acme", ["acme"], False),
    ],
)
async def test_the_profile_lists_only_what_the_key_can_fetch(
    hub, mara, owner, permission, organizations, reads_api
):
    caller = await hub.key(owner, permission, organization=owner == "acme")
    profile = (await caller.get("/setup/profile")).value
    assert (profile["organizations"], profile["reads_api"]) == (organizations, reads_api)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("permission", "is_read_only"),
    [("repositories", True), ("api:read", True), ("api", False), ("releases", False)],
)
async def test_the_profile_reports_whether_the_key_can_write(hub, mara, permission, is_read_only):
    caller = await hub.key("mara", permission)
    assert (await caller.get("/setup/profile")).value["is_read_only"] is is_read_only


@pytest.mark.parametrize(("mode", "status"), [("true", 200), ("mirror", 401), ("false", 401)])
async def test_only_the_script_is_always_public(tmp_path, mode, status):
    async with hubs.running(tmp_path, anonymous_read=mode) as hub:
        assert hub.hub.keys.public_key_pem in (await hub.nobody.get("/hexhub-setup")).body
        assert (await hub.nobody.get("/setup/profile")).status == status


@pytest.mark.parametrize(
    ("url", "name"),
    [("https://Hub.example.com", "hub.example.com"), ("http://[::1]:4000", "___1__4000")],
)
def test_the_profile_name_in_committed_selectors_is_stable(url, name):
    assert setup_script.profile_name(url) == name
