"""The scan recognizes the hub's active keys anywhere, and honors exemptions set on the hub."""

import json
import random

import pytest

from hexhub.sandbox.secret_scan.scanner import ScanResult
from hexhub.services.security_checks.secret_scans import LIVE_KEY
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.sites.api.example_secrets import PASSWORD, WITH_SECRET
from tests.support.packages import docs_archive, tarball

SETTINGS = "/api/orgs/acme/publishing"


@pytest.fixture
async def node(tmp_path):
    async with operated(tmp_path) as opened:
        yield opened


@pytest.fixture
async def mara(node):
    mara = await node.hub.user("mara", password=PASSWORD)
    await node.hub.organization("acme", mara)
    await mara.request("PATCH", SETTINGS, json={"secret_scan": "block"})
    return mara


async def publish(person, files, name="core"):
    return await person.publish(tarball(name, "1.0.0", files), repository="acme")


async def new_key(person):
    return (await person.post("/api/keys", {"name": "laptop"})).value["secret"]


@pytest.mark.extended
async def test_an_active_key_is_found_anywhere_until_it_is_revoked(mara):
    key = await new_key(mara)
    large = random.Random(1).randbytes(600_000)
    for ignore in ([], ["**"]):
        await mara.request("PATCH", SETTINGS, json={"secret_scan_ignore": ignore})
        for content in (key.encode(), f"a%20{key}".encode("utf-16"), large + key.encode()):
            message = (await publish(mara, {"notes": content})).errors["files"]
            assert f"{LIVE_KEY} in notes" in message
            assert key not in message
    await mara.delete("/api/keys/laptop")
    assert (await publish(mara, {"notes": key.encode()})).status == 201


async def test_a_rescan_names_the_key_in_a_published_rebar_config(node, mara):
    key = await new_key(mara)
    await mara.request("PATCH", SETTINGS, json={"secret_scan": "off"})
    config = f'{{hex, [{{repos, [#{{name => <<"acme">>,\n  repo_key => <<"{key}">>}}]}}]}}.\n'
    assert (await publish(mara, {"rebar.config": config.encode()})).status == 201
    printed = await node("package", "scan", "--all", "--json")
    (release,) = json.loads(printed.out)
    assert release["findings"] == [
        {"file": "rebar.config", "line": 2, "kind": LIVE_KEY, "key": "user:mara/laptop"}
    ]
    assert key not in printed.out + printed.err


async def test_exemptions_are_set_per_organization_and_package(node, mara):
    assert (await publish(mara, WITH_SECRET)).status == 422
    await node("org", "publishing", "acme", "--secret-scan-ignore", "lib/*.ex")
    assert (await publish(mara, WITH_SECRET)).status == 201
    await node("org", "publishing", "acme", "--secret-scan-ignore", "")
    assert (await publish(mara, WITH_SECRET)).status == 422

    browser = Browser(node.hub)
    await browser.sign_in("mara", PASSWORD)
    page, action = "/packages/acme/core?show=manage", "/manage/acme/core/secret-scan"
    assert (await browser.send(page, action, secret_scan_ignore="x" * 600)).status == 422
    await browser.send(page, action, secret_scan_ignore="priv/**\r\n\r\n lib/a.ex \r\n")
    assert (await publish(mara, WITH_SECRET)).status == 200
    assert (await publish(mara, WITH_SECRET, "web")).status == 422
    for invalid in ("lib", [1], [""], ["a"] * 101):
        response = await mara.request("PATCH", SETTINGS, json={"secret_scan_ignore": invalid})
        assert response.status == 422


async def test_an_incomplete_scan_never_passes(node, mara, monkeypatch):
    async def timed_out(*_):
        return ScanResult(why_not="it took too long")

    await publish(mara, {"a": b"a"})
    monkeypatch.setattr(type(node.hub.hub.sandbox.secret_scan), "scan", timed_out)
    refused = await publish(mara, {"data": random.Random(1).randbytes(600_000)})
    assert "could not be scanned" in refused.errors["files"]
    assert (await node("package", "scan", "--all")).code == 10


async def test_an_active_key_is_refused_where_the_scan_only_warns(mara):
    await mara.request("PATCH", SETTINGS, json={"secret_scan": "warn"})
    refused = await publish(mara, {"notes": (await new_key(mara)).encode()})
    assert f"{LIVE_KEY} in notes" in refused.errors["files"]
    assert "revoke user:mara/laptop." in refused.errors["files"]
    assert (await publish(mara, WITH_SECRET)).status == 201


async def test_documentation_with_an_active_key_is_refused(mara):
    await mara.request("PATCH", SETTINGS, json={"secret_scan": "warn"})
    await publish(mara, {"a": b"a"})
    key, path = await new_key(mara), "/api/repos/acme/packages/core/releases/1.0.0/docs"
    pages = {"index.html": b"<h1>Core</h1>", "ci.html": b"x\n" * 600_000 + key.encode()}
    archive = docs_archive(pages | WITH_SECRET)
    message = (await mara.post(path, data=archive)).errors["files"]
    assert f"{LIVE_KEY} in ci.html, line 600001" in message
    assert "revoke user:mara/laptop." in message
    assert key not in message
    assert (await mara.get(path)).status == 404
    await mara.delete("/api/keys/laptop")
    assert (await mara.post(path, data=archive)).status == 201


async def test_doctor_reports_a_published_key_until_it_is_revoked(node, mara):
    await mara.request("PATCH", SETTINGS, json={"secret_scan": "off"})
    await publish(mara, {"notes": (await new_key(mara)).encode()})
    await node("package", "scan", "--all")
    command = "key revoke laptop --user mara"
    assert f"hexhub {command}" in (await node("doctor")).out
    assert (await node(*command.split(), "--yes")).code == 0
    assert "active key" not in (await node("doctor")).out
