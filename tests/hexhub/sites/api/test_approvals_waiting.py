"""Replays the requests of `mix hex.publish --wait`, which Hex 2.7 added."""

from datetime import timedelta
from hashlib import sha256
from itertools import count

import pytest

from hexhub.domain.auth.oauth_clients import JWT_BEARER
from hexhub.domain.publishing import approvals
from hexhub.domain.trusted_publishing import issuers
from hexhub.schema import StagedResult
from hexhub.services.retention import expired_rows
from tests.hexhub import grants, hubs
from tests.hexhub.governed import private_and_public
from tests.hexhub.hubs import ERLANG, Person
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.api.approvers import CORE, mara as mara, olaf as olaf, require_approvals
from tests.hexhub.sites.api.ci_jobs import Job, operate
from tests.support.issuer import issuing

pytestmark = pytest.mark.extended

HEADERS = {"Accept": ERLANG, "User-Agent": "hex_core/0.21.0 hex/2.7.0 (Elixir/1.20.0) (OTP/28.0)"}
KEYS = {
    "user key": ("mara", "api"),
    "publish-only key": ("mara", "releases"),
    "package key": ("mara", "package:{}/core"),
    "organization key": ("acme", "api:write"),
}
CREDENTIALS = [*KEYS, "exchanged key", "sign-in", "workload identity"]


class WaitingClient:
    """Sends the requests of Hex, and makes its checks of the responses."""

    def __init__(self, hub, repository, authorization, renew=None, factor=None, name="core"):
        self.hub, self.renew, self.factor, self.name = hub, renew, factor, name
        self.caller = Person(hub, None, authorization)
        prefix = "" if repository == "hexpm" else f"/repos/{repository}"
        self.releases = f"/api{prefix}/packages/{name}/releases"
        self.pending = {}
        self.renewals = 0

    async def _send(self, method, path, data=None):
        headers = dict(HEADERS)
        if self.factor and method == "POST":
            headers["x-hex-otp"] = grants.code(self.hub, self.factor)
        response = await self.caller.request(method, path, data=data, headers=headers)
        if 'error="invalid_token"' in response.headers.get("WWW-Authenticate", ""):
            self.caller.authorization = await self.renew()
            self.renewals += 1
            response = await self.caller.request(method, path, data=data, headers=headers)
        return response

    async def _upload(self, path, version, data):
        response = await self._send("POST", path, data)
        assert response.status in (200, 201), response.body
        body = response.value
        assert (body["status"], body["name"], body["version"]) == ("staged", self.name, version)
        assert body["html_url"].endswith(f"/{self.name}/{version}")
        assert body["expires_at"] > self.hub.clock.now().isoformat()
        return body

    async def publish_package(self, version):
        tarball = package(self.name, version)
        body = await self._upload(f"{self.releases}?replace=false", version, tarball)
        assert (body["kind"], body["checksum"]) == ("release", sha256(tarball).hexdigest())
        self.pending = {"release": body}

    async def publish_docs(self, version, text="docs"):
        archive = docs(text)
        body = await self._upload(f"{self.releases}/{version}/docs", version, archive)
        if body["kind"] == "release":
            assert body["checksum"] == self.pending["release"]["checksum"]
        else:
            assert body["checksum"] == sha256(archive).hexdigest()
        self.pending[body["kind"]] = body

    async def poll(self):
        """Return the status at which the client continues to wait, succeeds or fails."""
        for staged in self.pending.values():
            assert staged["url"].startswith(f"{self.hub.hub.url}/api/")
            response = await self._send("GET", staged["url"].removeprefix(self.hub.hub.url))
            if response.status != 200:
                return response.status
            assert "no-store" in response.headers["Cache-Control"]
            if response.value["approval_checksum"] != staged["approval_checksum"]:
                return "changed"
            assert (response.value | {"status": "staged"}).items() <= staged.items()
            if response.value["status"] != "approved":
                return response.value["status"]
        self.pending = {}
        return "approved"


@pytest.fixture
async def ci(hub):
    async with issuing() as issuer:
        await operate(hub, issuers.add, "ci", issuer.url, "github")
        yield Job(hub, issuer)


async def add_publisher(mara, repository, name):
    publisher = {"issuer": "ci", "claims": {"repository": "acme/core"}}
    path = f"/api/repos/{repository}/packages/{name}/publishers"
    assert (await mara.post(path, publisher)).status == 201


async def create_client(hub, mara, ci, credential, repository, name="core"):
    if credential in KEYS:
        owner, permission = KEYS[credential]
        key = await hub.key(owner, permission.format(repository), organization=owner == "acme")
        return WaitingClient(hub, repository, key.authorization, name=name)
    factor, numbers, tokens = None, count(), None
    if credential == "workload identity":
        await add_publisher(mara, repository, name)
    else:
        factor = await grants.second_factor(hub, "mara")

    async def renew():
        nonlocal tokens
        if credential == "exchanged key":
            tokens = await grants.exchange(hub, mara)
        elif credential == "sign-in":
            refreshed = tokens and await grants.refresh(hub, tokens["refresh_token"])
            # A sign-in expires before a staged release does.
            is_valid = refreshed and refreshed.status == 200
            tokens = refreshed.value if is_valid else await grants.authorize_device(hub, "mara")
        else:
            grant = {"grant_type": JWT_BEARER, "scope": f"package:{repository}/{name}"}
            grant["assertion"] = ci.token(jti=str(next(numbers)))
            tokens = (await hub.nobody.post("/api/oauth/token", erlang=grant)).value
        return f"Bearer {tokens['access_token']}"

    return WaitingClient(hub, repository, await renew(), renew, factor, name)


async def pass_days(hub, days):
    hub.clock.advance(timedelta(days=days).total_seconds())
    await expired_rows.task(hub.hub.store, hub.hub.now).step()


@private_and_public
@pytest.mark.parametrize("credential", CREDENTIALS)
async def test_the_client_waits_for_each_outcome(hub, mara, olaf, ci, core, credential):
    client = await create_client(hub, mara, ci, credential, core.repository)
    release = f"{core.api}/releases/1.1.0"
    for docs_only in (False, True):
        for outcome in ("rejected", "expired", "approved"):
            if not docs_only:
                await client.publish_package("1.1.0")
            await client.publish_docs("1.1.0", f"docs only: {docs_only}")
            assert list(client.pending) == ["docs" if docs_only else "release"]
            assert await client.poll() == "staged"
            hub.clock.advance(3600)
            assert await client.poll() == "staged"
            if outcome == "expired":
                await pass_days(hub, 30)
            else:
                await olaf(release, "approve" if outcome == "approved" else "reject", reason="no")
            assert await client.poll() == outcome
            is_published = docs_only or outcome == "approved"
            assert (await mara.get(release)).status == (200 if is_published else 404)
    assert bool(client.renewals) == (credential not in KEYS)


@pytest.mark.parametrize("credential", [each for each in CREDENTIALS if each != "package key"])
async def test_the_client_waits_for_a_first_release(hub, mara, olaf, ci, credential):
    client = await create_client(hub, mara, ci, credential, "acme", "fresh")
    for action, outcome in (("reject", "rejected"), ("approve", "approved")):
        await client.publish_package("0.1.0")
        assert await client.poll() == "staged"
        await olaf(f"{client.releases}/0.1.0", action, reason="no")
        assert await client.poll() == outcome


async def test_a_job_key_polls_until_it_expires_and_a_new_one_continues(hub, mara, olaf, ci):
    await add_publisher(mara, "acme", "core")
    client = WaitingClient(hub, "acme", (await ci.key()).authorization)
    await client.publish_package("1.1.0")
    assert await client.poll() == "staged"
    hub.clock.advance(3600)
    await olaf(CORE)
    assert await client.poll() == 401
    client.caller = await ci.key(jti="second")
    assert await client.poll() == "approved"


@pytest.fixture
async def client(hub, mara, core):
    """A client that has staged core 1.1.0."""
    client = WaitingClient(hub, core.repository, mara.authorization)
    await client.publish_package("1.1.0")
    return client


async def test_docs_after_a_quick_approval_need_their_own(client, olaf):
    await olaf(CORE)
    await client.publish_docs("1.1.0")
    assert list(client.pending) == ["release", "docs"]
    assert await client.poll() == "staged"
    await olaf(CORE)
    assert await client.poll() == "approved"


async def test_one_of_two_approvals_does_not_end_the_wait(hub, client, olaf):
    await require_approvals(hub, 2)
    assert (await olaf(CORE)).status == 202
    assert await client.poll() == "staged"


async def test_a_withdrawal_fails_the_wait(client, mara):
    await mara.delete(CORE)
    assert await client.poll() == "rejected"


@pytest.mark.parametrize("upload", ["tarball", "docs"])
async def test_the_approval_of_another_upload_fails_the_wait(client, mara, olaf, upload):
    if upload == "docs":
        await mara.post(f"{CORE}/docs", data=docs())
    else:
        await mara.publish(package("core", "1.1.0", "changed"), repository="acme")
    assert (await olaf(CORE)).status == 200
    assert await client.poll() == "changed"


async def test_a_direct_upload_has_no_status_and_deletes_the_result(hub, client, mara, olaf):
    await client.publish_docs("1.0.0")
    old = f"{client.releases}/1.0.0"
    for release in (CORE, old):
        assert (await olaf(release, "reject", reason="no")).status == 204
    await require_approvals(hub, 0)
    published = (await mara.publish(package("core", "1.1.0"), repository="acme")).value
    assert "status" not in published
    assert published["url"].endswith(CORE)
    assert (await mara.post(f"{old}/docs", data=docs())).body == b""
    for path in (f"{CORE}/staged", f"{old}/docs/staged"):
        assert (await mara.get(path)).status == 404


async def test_results_are_deleted_after_a_week(hub, client, olaf):
    for number in range(approvals.BATCH_MAX + 1):
        await client.publish_package(f"2.0.{number}")
    await pass_days(hub, 31)
    await pass_days(hub, 6)
    assert await client.poll() == "expired"
    await pass_days(hub, 2)
    assert await client.poll() == 404
    with hub.hub.store.view() as view:
        assert view.count(StagedResult) == 0


@private_and_public
async def test_other_callers_cannot_detect_a_staged_release(hub, client, mara, olaf, ci):
    reader = await hub.user("rita")
    assert (
        await mara.post("/api/orgs/acme/members", {"name": "rita", "role": "read"})
    ).status < 300
    await mara.publish(package("other"))
    await add_publisher(mara, "acme", "extra")
    keys = [await hub.key("mara", each) for each in ("api:read", "repositories", "package:other")]
    callers = [hub.nobody, reader, await hub.user("sam"), await ci.key(), *keys]
    path = f"{client.releases}/2.0.0/staged"
    missing = {caller: (await caller.get(path)).body for caller in callers}
    await client.publish_package("2.0.0")
    for status in ("staged", "rejected"):
        assert await client.poll() == status
        for caller in callers:
            response = await caller.get(path)
            assert (response.status, response.body) == (404, missing[caller])
        await olaf(f"{client.releases}/2.0.0", "reject", reason="no")


async def test_the_polling_url_is_below_the_url_that_the_client_uses(tmp_path):
    async with hubs.running(tmp_path, hexhub_alternate_urls="https://branch.example") as hub:
        mara = await hub.user("mara")
        await hub.organization("acme", mara)
        await require_approvals(hub, 1)
        for host, url in (("branch.example", "https://branch.example"), ("other", hub.hub.url)):
            response = await mara.post(
                "/api/repos/acme/publish", data=package("core", "1.1.0"), headers={"Host": host}
            )
            assert response.value["url"] == f"{url}{CORE}/staged"
