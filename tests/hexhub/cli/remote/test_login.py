"""`login`, `logout`, `whoami` and token refresh."""

import asyncio
import json
import stat
import threading
from contextlib import closing
from datetime import timedelta

import msgspec
import pytest

from hexhub import OLDEST_SUPPORTED
from hexhub.cli.common.transport import Request
from hexhub.cli.remote import admin_transport, credentials, oauth
from hexhub.cli.remote.credentials import CredentialFile, Login
from hexhub.cli.remote.hub_client import HubClient
from hexhub.domain.accounts import scopes, sessions
from hexhub.domain.auth import device_codes
from hexhub.domain.core.audit import OPERATOR
from hexhub.schema import Session
from tests.hexhub import grants, hubs
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import run
from tests.hexhub.packages import package
from tests.support.polling import eventually

PASSWORD = "a good password"


class Laptop:
    """A machine without a node, and its user's browser."""

    def __init__(self, hub, home):
        self.hub, self.browser = hub, Browser(hub)
        self.environ = {"HOME": str(home), "HEXHUB_HUB": hub.url, "DATA_DIR": str(home / "data")}
        self.file = CredentialFile(hub.url)

    async def __call__(self, *arguments, **environ):
        return await asyncio.to_thread(run, *arguments, environ=self.environ | environ)

    async def login(self, *options, decision="approve"):
        command = asyncio.create_task(self("login", self.hub.url, *options, HEXHUB_HUB=""))
        await eventually(lambda: self.pending() or command.done())
        assert not command.done(), command.result()
        code = self.pending().user_code
        link = f"/oauth/device?user_code={code}"
        await self.browser.send(link, "/oauth/device/authorize", decision=decision)
        return await command

    def pending(self):
        with self.hub.hub.store.view() as view:
            return device_codes.newest_pending(view, self.hub.hub.now())

    def session_count(self):
        with self.hub.hub.store.view() as view:
            return sum(row.client == oauth.CLIENT_ID for row in view.scan(Session))


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home/.config"))
    return tmp_path / "home"


@pytest.fixture
async def laptop(tmp_path, home):
    async with hubs.running(tmp_path, rate_limits="off") as hub:
        await hub.user("mara", password=PASSWORD, admin=True)
        laptop = Laptop(hub, home)
        await laptop.browser.sign_in("mara", PASSWORD)
        await grants.second_factor(hub, "mara")
        yield laptop
        assert not hub.faults


def test_client_id_matches_the_server():
    assert oauth.CLIENT_ID == scopes.CLI_CLIENT_ID


async def test_login_authorizes_commands_until_logout(laptop):
    url = laptop.hub.url
    before = await laptop("user", "list")
    assert before.code == 4
    assert f"hexhub login {url}" in before.err

    output = await laptop.login()
    assert (output.code, output.out) == (0, f"Logged in to {url} as mara (admin)\n")
    stored, path = laptop.file.read(), laptop.file.path
    assert [stat.S_IMODE(each.stat().st_mode) for each in (path, path.parent)] == [0o600, 0o700]
    assert "user        mara" in (await laptop("whoami")).out
    assert (await laptop("org", "create", "acme", "--admin", "mara")).code == 0
    assert "cannot reach a node in" in (await laptop("user", "list", HEXHUB_HUB="")).err
    assert "not logged in" in (await laptop("whoami", "--hub", f"{url}/other")).err
    assert "rejected HEXHUB_API_KEY" in (await laptop("whoami", HEXHUB_API_KEY="wrong")).err

    assert (await laptop("logout", HEXHUB_HUB="")).out == f"Logged out of {url}\n"
    assert (path.exists(), laptop.session_count()) == (False, 0)
    assert (await laptop("whoami", HEXHUB_API_KEY=stored.access_token)).code == 4
    assert (await laptop("logout")).code == 3


async def test_read_only_login_replaces_the_previous_session(laptop, monkeypatch):
    await laptop.login()
    assert "(admin:read)" in (await laptop.login("--read-only")).out
    assert laptop.session_count() == 1
    assert (await laptop("notice", "clear")).code == 4
    await laptop.hub.user("nora")
    monkeypatch.setattr(admin_transport, "PAGE_SIZE", 1)
    users = json.loads((await laptop("user", "list", "--json")).out)
    assert [user["username"] for user in users] == ["mara", "nora"]
    doctor = await laptop("doctor")
    assert (doctor.code, doctor.out.count("not checked")) == (0, 1), doctor
    assert laptop.hub.hub.url in (await laptop("doctor", "client")).out


async def test_default_survives_a_refresh_but_not_another_login(laptop):
    other = CredentialFile("http://127.0.0.1:1")
    with other.lock():
        other.write(Login("http://127.0.0.1:1", "token", "refresh", 0, default=True))
    assert "takes precedence over --default" in (await laptop.login("--default")).err
    assert (credentials.default_urls(), other.read().access_token) == ([laptop.hub.url], "token")

    laptop.file.write(msgspec.structs.replace(laptop.file.read(), expires_at=0))
    assert (await laptop("whoami")).code == 0
    assert laptop.file.read().expires_at > 0
    assert credentials.default_urls() == [laptop.hub.url]

    assert "no longer the default hub" in (await laptop.login()).err
    assert credentials.default_urls() == []


async def test_denied_login_retains_the_previous_one(laptop):
    await laptop.login()
    assert (await laptop.login(decision="deny")).code == 4
    assert (await laptop("whoami")).code == 0


async def test_rejected_token_is_refreshed_until_the_session_is_revoked(laptop):
    await laptop.login()
    laptop.hub.clock.ahead = timedelta(hours=1)
    assert (await laptop("notice", "set", "Hello")).code == 0
    await laptop.hub.hub.store.revoke(sessions.sign_out, OPERATOR, "mara", laptop.hub.hub.now())
    output = await laptop("whoami")
    assert output.code == 4
    assert "hexhub login" in output.err


async def test_concurrent_commands_share_one_refresh(laptop, monkeypatch):
    await laptop.login()
    laptop.file.write(msgspec.structs.replace(laptop.file.read(), expires_at=0))
    barrier, lock = threading.Barrier(3, timeout=30), CredentialFile.lock

    def lock_together(file):
        barrier.wait()
        return lock(file)

    def request():
        client = HubClient(laptop.hub.url, api_key=None, ca_file=None, allow_http=False)
        with closing(client.connection), client.open(Request("GET", "/api/admin/whoami")) as reply:
            return reply.status

    monkeypatch.setattr(CredentialFile, "lock", lock_together)
    assert await asyncio.gather(*(asyncio.to_thread(request) for _ in range(3))) == [200] * 3


async def test_disabled_api_is_reported_before_the_device_flow(tmp_path, home):
    async with hubs.running(tmp_path, hexhub_admin_api="false") as hub:
        output = await Laptop(hub, home)("login")
    assert output.code == 4
    assert "HEXHUB_ADMIN_API" in output.err


def test_login_to_an_older_hub(mock):
    output = mock.reply(404, {"message": "Page not found"}).run("login")
    assert output.code == 6
    assert f"{OLDEST_SUPPORTED} or later" in output.err


def test_polling_survives_an_outage_and_an_unusable_session_is_revoked(mock, delays):
    codes = {"device_code": "d", "user_code": "u", "verification_uri_complete": mock.url}
    mock.reply(401, {}).reply(200, codes | {"expires_in": 600})
    mock.reply(502, "").reply(400, {"error": "slow_down"})
    mock.reply(200, {"access_token": "a", "refresh_token": "r", "expires_in": 1800})
    mock.reply(403, {"message": "not an administrator"}).reply(200)
    assert (mock.run("login").code, delays) == (4, [5, 5, 10])
    assert mock.requests[-1].path == "/api/oauth/revoke_by_hash"
    assert CredentialFile(mock.url).read() is None


def test_failed_logout_retains_the_credentials_unless_forced(mock):
    file = CredentialFile(mock.reply(502, "").url)
    with file.lock():
        file.write(Login(mock.url, "a", "r", 0))
    assert (mock.run("logout").code, file.path.exists()) == (6, True)
    assert (mock.run("logout", "--force").code, file.path.exists()) == (10, False)


def test_corrupt_credentials_are_named(mock):
    file = CredentialFile(mock.url)
    with file.lock():
        file.path.write_bytes(b"\xff{")
    assert f"{file.path} is corrupt" in mock.run("whoami", HEXHUB_API_KEY="").err


async def test_publish_requires_a_key_and_does_not_use_the_login(laptop, tmp_path):
    (tmp_path / "core.tar").write_bytes(package("core"))
    publish = ("publish", str(tmp_path / "core.tar"), "--organization", "hexpm")
    logged_out = await laptop(*publish)
    await laptop.login()
    stored = laptop.file.read()
    for output in (await laptop(*publish), logged_out):
        assert output.code == 4
        assert "set HEXHUB_API_KEY to a key that can publish" in output.err
    assert laptop.file.read() == stored


async def test_doctor_notes_that_backups_are_not_scheduled(laptop):
    await laptop.login("--read-only")
    assert "note  backups: not scheduled on this node" in (await laptop("doctor")).out
