"""The secret scan warns about or blocks a release, and never shows the secret."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from hexhub.domain.core import mail_queue
from hexhub.domain.publishing import approvals
from hexhub.domain.publishing.private_names import NEW_PUBLIC_PACKAGE
from hexhub.sandbox.secret_scan.scanner import ScanResult
from hexhub.schema import AuditRecord, Mail
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.governed import only_public, private_and_public
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.sites.api.example_secrets import PASSWORD, SECRET, WITH_SECRET
from tests.support.packages import tarball


@pytest.fixture
async def hub(tmp_path: Path) -> AsyncIterator[TestHub]:
    async with hubs.running(tmp_path, secret_scan="warn") as running:
        yield running
        assert not running.faults, running.faults[0]
        assert not running.undocumented(), running.undocumented()


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    return await hub.user("mara", password=PASSWORD)


async def test_a_detected_secret_warns_the_publisher_and_emails_the_owners(
    hub: TestHub, mara: Person
) -> None:
    response = await mara.publish(tarball("pine", "1.0.0", WITH_SECRET))
    assert response.status == 201
    assert response.headers["X-Hex-Message"] == (
        f'"{NEW_PUBLIC_PACKAGE.format("pine")}. '
        'possible secrets found: GitHub token in lib/a.ex, line 2";level=warn'
    )
    old = await mara.post(
        "/api/publish",
        data=tarball("pine", "1.0.1", WITH_SECRET),
        headers={"User-Agent": "hex_core/0.15.0 hex/2.4.2"},
    )
    assert (old.status, "X-Hex-Message" in old.headers) == (201, False)
    reported = (await mara.get("/api/packages/pine/releases/1.0.0/secrets")).value
    assert reported["state"] == "found"
    assert reported["findings"] == [{"file": "lib/a.ex", "line": 2, "kind": "GitHub token"}]
    with hub.hub.store.view() as view:
        sent = [row for row in mail_queue.newest(view, 10) if row.template == "secrets_found"]
        rows = [*view.scan(Mail), *view.scan(AuditRecord)]
    assert [row.to for row in sent] == ["mara@example.org"] * 2
    assert SECRET not in repr(rows)
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    page = await browser.get("/packages/pine?show=manage")
    assert "lib/a.ex:2" in page.text
    assert SECRET not in page.text


@pytest.mark.extended
async def test_the_publish_transaction_reruns_only_after_a_late_finding(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    prepared, publish = [], approvals.publish

    def noted(*arguments: Any, **more: Any) -> Any:
        prepared.append(arguments[3].name)
        return publish(*arguments, **more)

    monkeypatch.setattr(approvals, "publish", noted)
    large = {"priv/data": random.Random(1).randbytes(600_000)}  # searched while it is stored
    all_files = {"elm": {"a": b"a"}, "oak": WITH_SECRET, "fir": large, "pine": large | WITH_SECRET}
    for name, files in all_files.items():
        assert (await mara.publish(tarball(name, "1.0.0", files))).status == 201
    assert prepared == ["elm", "oak", "fir", "pine", "pine"]
    result = (await mara.get("/api/packages/elm/releases/1.0.0/secrets")).value
    assert (result["state"], result["scanned_at"] is None) == ("clean", False)


async def test_only_package_publishers_can_read_secret_findings(hub: TestHub, mara: Person) -> None:
    await mara.publish(tarball("pine", "1.0.0", WITH_SECRET))
    other = await hub.user("other")
    for person, status in ((hub.nobody, 401), (other, 403), (mara, 200)):
        response = await person.get("/api/packages/pine/releases/1.0.0/secrets")
        assert response.status == status


@pytest.mark.extended
@private_and_public
async def test_block_mode_rejects_a_release_with_a_secret(hub: TestHub, mara: Person, core) -> None:
    await hub.organization("acme", mara)
    await core.create(mara, "0.1.0")
    traces = hub.traces()
    changed = await mara.request(
        "PATCH", "/api/orgs/acme/publishing", json={"secret_scan": "block"}
    )
    assert changed.value["secret_scan"] == "block"
    body = tarball("core", "1.0.0", WITH_SECRET)
    refused = await mara.publish(body, repository=core.repository)
    assert refused.status == 422
    message = refused.errors["files"]
    assert "GitHub token in lib/a.ex, line 2" in message
    assert 'secret_scan: [ignore: ["lib/a.ex"]]' in message
    assert SECRET not in refused.body.decode()
    assert (await mara.get(f"{core.api}/releases/1.0.0")).status == 404
    assert hub.traces() == traces
    assert (
        await mara.publish(tarball("core", "1.0.0", {"a": b"a"}), repository=core.repository)
    ).status == 201
    rejected = await mara.request(
        "PATCH", "/api/orgs/acme/publishing", json={"secret_scan": "maybe"}
    )
    assert rejected.status == 422
    assert (await mara.publish(tarball("pine", "1.0.0", WITH_SECRET))).status == 201


async def test_a_timed_out_scan_is_reported_as_not_scanned(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def given_up(*_: object) -> ScanResult:
        return ScanResult(why_not="it took too long")

    async def no_answer(*_: object) -> None: ...

    monkeypatch.setattr(type(hub.hub.sandbox.inspection), "read", no_answer)
    monkeypatch.setattr(type(hub.hub.sandbox.secret_scan), "scan", given_up)
    response = await mara.publish(tarball("pine", "1.0.0", {"a": b"a"}))
    assert response.status == 201
    assert "not scanned for secrets: it took too long" in response.headers["X-Hex-Message"]
    reported = (await mara.get("/api/packages/pine/releases/1.0.0/secrets")).value
    assert (reported["state"], reported["reason"]) == ("not scanned", "it took too long")


async def test_a_secret_is_found_in_a_large_package(hub: TestHub, mara: Person) -> None:
    files = {"priv/data": random.Random(1).randbytes(600_000)} | WITH_SECRET
    response = await mara.publish(tarball("pine", "1.0.0", files))
    assert "GitHub token in lib/a.ex" in response.headers["X-Hex-Message"]


@pytest.mark.extended
@private_and_public
async def test_an_organization_sees_findings_and_exempts_files(hub, mara, core):
    await hub.organization("acme", mara)
    await core.create(mara)
    await core.publish(mara, tarball("core", "1.1.0", WITH_SECRET))
    log = (await mara.get("/api/orgs/acme/audit-logs")).value
    assert "release.secrets" in [row["action"] for row in log]
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    assert "lib/a.ex:2" in (await browser.get("/orgs/acme/publishing")).text
    rules = {"secret_scan": "block", "secret_scan_ignore": ["lib/*"]}
    await mara.request("PATCH", "/api/orgs/acme/publishing", json=rules)
    assert (await core.publish(mara, tarball("core", "1.2.0", WITH_SECRET))).status == 201


@pytest.mark.extended
@only_public
@pytest.mark.parametrize(("default", "own"), [("block", "off"), ("off", "block")])
async def test_the_stricter_mode_applies_to_a_public_package(tmp_path, core, default, own):
    async with hubs.running(tmp_path, secret_scan=default) as hub:
        mara = await hub.user("mara")
        await hub.organization("acme", mara)
        await core.create(mara)
        await mara.request("PATCH", "/api/orgs/acme/publishing", json={"secret_scan": own})
        assert (await core.publish(mara, tarball("core", "1.1.0", WITH_SECRET))).status == 422
