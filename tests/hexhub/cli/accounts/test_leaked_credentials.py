"""Runs the procedures in docs/operations/leaked-credentials.md."""

from __future__ import annotations

import json
import re
import shlex
from datetime import timedelta
from pathlib import Path
from urllib.parse import quote

import pytest

from hexhub.domain.core.audit import Origin
from hexhub.http import request_log
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.grants import authorize_device, bearer, code, exchange, second_factor
from tests.hexhub.packages import package
from tests.hexhub.sites.api.ci_jobs import Job
from tests.support.issuer import issuing
from tests.support.polling import eventually

PAGE = Path(__file__).parents[4] / "docs/operations/leaked-credentials.md"
REFERENCE = PAGE.parents[1] / "reference/leaked-credentials.md"
STOLEN = "the attacker's password"


def commands(heading):
    section = PAGE.read_text().partition(f"## {heading}\n")[2].partition("\n## ")[0]
    section = section.replace("KEY_NAME", "test").replace("NAME", "olaf")
    return map(shlex.split, re.findall(r"^ *(?:.+\| )?hexhub (.+)$", section, re.MULTILINE))


async def test_the_procedures_find_the_downloads_of_a_revoked_key(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        key = await node.hub.user("olaf")
        await key.publish(package("jason", "1.4.0"))
        await key.get("/tarballs/jason-1.4.0.tar")
        await node.hub.hub.download_history.flush()
        for heading in ("Respond to a leaked API key", "Respond to a malicious release"):
            outputs = [await node(*command) for command in commands(heading)]
            assert {output.code for output in outputs} == {0}, outputs
            assert re.search(r"hexpm/jason 1.4.0 .* user:olaf +key test", outputs[-1].out)
        assert (await key.get("/api/users/me")).status == 401


@pytest.mark.extended
@pytest.mark.parametrize("state", ["valid", "revoked", "expired", "suspended", "unknown"])
@pytest.mark.parametrize("path", ["/api/users/me", "/repos/acme/names"])
async def test_the_request_log_identifies_a_key_from_its_secret(
    tmp_path, monkeypatch, state, path, transport
):
    records = []
    monkeypatch.setattr(request_log.RequestLog, "enabled", True)
    monkeypatch.setattr(
        request_log.RequestLog, "_add_through_logger", lambda _, record: records.append(record)
    )
    async with operated(tmp_path, transport) as node:
        await node.hub.user("olaf")
        name = 'the "ci" key'
        created = await node(
            "key", "create", name, "--user", "olaf", "--permission", "api", "--expires", "1h"
        )
        secret = "0" * 32 if state == "unknown" else created.out.strip()
        if state == "revoked":
            assert (await node("key", "revoke", name, "--user", "olaf")).code == 0
        elif state == "suspended":
            assert (await node("user", "suspend", "olaf")).code == 0
        elif state == "expired":
            node.hub.clock.ahead += timedelta(hours=2)
        curl = re.search(r"^curl .+$", REFERENCE.read_text(), re.MULTILINE)[0]
        curl = curl.replace("SECRET", secret)
        headers = dict(each.split(": ") for each in shlex.split(curl)[2::2])
        await node.hub.nobody.get(path, **headers)
        await eventually(lambda: any(each[0] == headers["X-Request-Id"] for each in records))
    text = request_log._render([each for each in records if each[0] == headers["X-Request-Id"]])
    logged = tuple(map(json.loads(text).get, ("actor", "key", "rejected_key")))
    expected = {"valid": ("olaf", name, None), "unknown": (None, None, None)}
    assert logged == expected.get(state, (None, None, f"user:olaf/{name}"))
    assert secret not in text


async def leak(node, issuer, kind):
    """Return a credential of each form that an attacker can derive, and an innocent one."""
    hub = node.hub
    if kind == "sign-in":
        own, other = [bearer(hub, "olaf", await authorize_device(hub, "olaf")) for _ in range(2)]
        return [own], other
    if kind == "job":
        await node("issuer", "add", "ci", issuer.url, "--kind", "github")
        for name, source in (("tool", "core"), ("core", "core"), ("core", "other")):
            await node(
                "publisher",
                "add",
                f"acme/{name}",
                "--issuer=ci",
                f"--claim=repository=acme/{source}",
            )
        own, other = [
            await Job(hub, issuer).key(repository=f"acme/{each}") for each in ("core", "other")
        ]
        return [own, bearer(hub, None, await exchange(hub, own, "repository:acme"))], other
    owner = "acme" if kind == "organization" else "olaf"
    other, own = [
        await hub.key(owner, "api", "repositories", organization=owner == "acme") for _ in range(2)
    ]
    return [own, bearer(hub, owner, await exchange(hub, own, "api repositories"))], other


async def administrator(hub):
    await hub.user("root", password=STOLEN, admin=True)
    browser = Browser(hub)
    await browser.sign_in("root", STOLEN)
    return browser


@pytest.mark.extended
@pytest.mark.parametrize("kind", ["personal", "organization", "job", "sign-in"])
async def test_the_page_finds_every_download_and_change(tmp_path, monkeypatch, kind, transport):
    records = []
    monkeypatch.setattr(request_log.RequestLog, "enabled", True)
    monkeypatch.setattr(
        request_log.RequestLog, "_add_through_logger", lambda _, record: records.append(record)
    )
    async with operated(tmp_path, transport) as node, issuing() as issuer:
        hub, page = node.hub, PAGE.read_text() + REFERENCE.read_text()
        olaf = await hub.user("olaf")
        await hub.organization("acme", olaf)
        leaked, innocent = await leak(node, issuer, kind)
        otp = await second_factor(hub, "olaf") if kind in ("sign-in", "personal") else None
        downloads, changes = set(), set()
        for at, person in enumerate([innocent, *leaked]):
            version, headers = f"1.{at}.0", {"x-hex-otp": code(hub, otp, at % 2)} if otp else {}
            can_write = (kind, at) != ("job", 2)  # a job's token only fetches
            published = await (person if can_write else olaf).post(
                "/api/repos/acme/publish", data=package("core", version), headers=headers
            )
            assert published.status == 201, published
            for _ in range(3):  # the response cache logs the later ones
                assert (await person.get(f"/repos/acme/tarballs/core-{version}.tar")).status == 200
            if person is not innocent:
                downloads.add(version)
                changes |= {version} if can_write else set()
                await person.get("/api/users/me", X_Request_Id=f"identify-leaked-key-{at}")
        await eventually(
            lambda: any(each[0] == f"identify-leaked-key-{len(leaked)}" for each in records)
        )
        lines = list(map(json.loads, request_log._render(records).splitlines()))
        ((actor, name, identity),) = {
            (line["actor"], line.get("key"), line["credential"])
            for line in lines
            if line["request_id"].startswith("identify")
        }
        logged = [
            line
            for line in lines
            if line.get("credential") == identity and "/tarballs/" in line["path"]
        ]
        assert len(logged) == 3 * len(downloads)

        owner = "--org" if actor == "acme" else "--user"
        await node(
            *(("key", "revoke", name, owner, actor) if name else ("user", "sign-out", actor))
        )
        assert {(await each.get("/repos/acme/names")).status for each in leaked} == {404}
        await hub.hub.download_history.flush()
        browser = await administrator(hub)
        searches = {"hexhub downloads --key CREDENTIAL": "/admin/audit?q=CREDENTIAL"}
        if name:
            searches["hexhub downloads --user NAME --key KEY_NAME"] = (
                "/admin/audit?actor=NAME&q=KEY_NAME"
            )
        values = {"CREDENTIAL": identity, "KEY_NAME": name, "NAME": actor, "--user": owner}
        in_url = values | {"NAME": "org:acme" if actor == "acme" else actor}
        for command, url in searches.items():
            assert command in page
            assert url in page
            output = await node(*(values.get(word, word) for word in command.split()[1:]), "--json")
            rows = json.loads(output.out)["downloads"]
            assert {(row["version"], row["credential"]) for row in rows} == {
                (each, identity) for each in downloads
            }
            filled = re.sub("[A-Z_]+", lambda match: quote(in_url[match[0]]), url)
            export = await browser.get(f"{filled}&action=release.publish&export=jsonl")
            assert {
                json.loads(line)["params"]["release"]["version"]
                for line in export.text.splitlines()
            } == changes


async def test_records_without_an_identity_are_reported_and_still_verify(
    tmp_path, monkeypatch, transport
):
    async with operated(tmp_path, transport) as node:
        hub = node.hub
        await hub.organization("acme", await hub.user("olaf"))
        (_, token), _ = await leak(node, None, "organization")
        with monkeypatch.context() as before_0_7:
            before_0_7.setattr(Origin, "identify", lambda _: (None, None))
            await token.publish(package("core", "1.0.0"), repository="acme")
        await token.publish(package("core", "1.1.0"), repository="acme")
        page = await (await administrator(hub)).get("/admin/audit?actor=org:acme&q=test-2")
        assert "may omit 1 record" in page.text
        export = (await node("audit", "export")).out
        old, new = (json.loads(line) for line in export.splitlines() if "release.publish" in line)
        assert (new.keys() - old.keys(), new["key"]) == ({"credential", "key_name"}, old["key"])
        for text, expected in ((export, 0), (export.replace(new["credential"], "key:0"), 5)):
            (tmp_path / "log").write_text(text)
            assert (await node("audit", "verify", str(tmp_path / "log"))).code == expected


async def test_account_recovery_locks_out_the_attacker(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        hub = node.hub
        key = await hub.user("olaf", password=STOLEN, admin=True)
        await second_factor(hub, "olaf")
        link = ""
        for command in commands("Recover a compromised account"):
            output = await node(*command, stdin="a random password")
            assert output.code == 0, output
            link = output.out.strip().removeprefix(hub.hub.url)
        assert link.startswith("/password/new")
        assert (await key.get("/api/users/me")).status == 401
        assert (await hub.basic("olaf", STOLEN).get("/api/users/me")).status == 401
        owner = Browser(hub)
        await owner.send(link, "/password/new", password="the owner's password")
        assert (await owner.get("/dashboard")).status == 200
