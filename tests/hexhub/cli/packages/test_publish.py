"""`hexhub publish`."""

from __future__ import annotations

import asyncio
import json
import random
import string

import pytest

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core.audit import OPERATOR
from tests.hexhub.cli.commands import run
from tests.hexhub.packages import package

RELEASE = "/api/repos/acme/packages/core/releases/1.0.0"


@pytest.fixture
async def publish(hub, mara, tmp_path):
    await hub.organization("acme", mara)
    await mara.publish(package("core", "0.1.0"), repository="acme")
    limited = (await hub.key("mara", "package:acme/core")).authorization

    def command(archive, *more, key=limited, organization="acme"):
        (tmp_path / "core.tar").write_bytes(archive)
        words = (str(tmp_path / "core.tar"), "--hub", hub.url, "--organization", organization)
        return asyncio.to_thread(run, "publish", *words, *more, environ={"HEXHUB_API_KEY": key})

    return command


@pytest.fixture
def docs(tmp_path):
    (tmp_path / "docs/css").mkdir(parents=True)
    (tmp_path / "docs/index.html").write_text("<h1>core</h1>")
    return tmp_path / "docs"


async def test_a_failed_docs_upload_can_be_repeated(hub, mara, publish, docs):
    hub.hub.access_settings.package_size = 50_000
    (docs / "css/large").write_bytes(random.Random(1).randbytes(60_000))
    first = await publish(package("core"), "--docs", str(docs))
    assert (first.code, "acme/core 1.0.0 is published, but" in first.err) == (10, True)
    (docs / "css/large").unlink()
    again = await publish(package("core"), "--docs", str(docs), "--json")
    assert (again.code, json.loads(again.out)["state"]) == (0, "unchanged")
    assert (await mara.get(RELEASE)).value["has_docs"]
    assert (await publish(package("core", text="changed"))).code == 5
    assert (await publish(package("core", text="changed"), "--replace")).code == 0
    public = await publish(package("open"), key=mara.authorization, organization="hexpm")
    assert (public.code, (await hub.nobody.get("/api/packages/open")).status) == (0, 200)


@pytest.mark.extended
async def test_staging_and_secret_warnings_are_both_reported(hub, publish, docs):
    hub.hub.access_settings.secret_scan = "warn"
    rule = ("acme", "", {"approvals": 1}, hub.hub.now())
    await hub.hub.store.transact(publishing_rules.change, OPERATOR, *rule)
    token = "glpat-" + "".join(random.Random(1).sample(string.ascii_letters + string.digits, 20))
    for _ in range(2):
        output = await publish(package("core", text=token), "--docs", str(docs))
        assert (output.code, output.out[:35]) == (0, "Staged acme/core 1.0.0 for approval"), output
        assert "gitlab" in output.err.lower()
        assert token not in output.err


async def test_invalid_input_publishes_nothing(mara, publish, docs):
    (docs / "link").symlink_to(docs.parent / "core.tar")
    assert "not a valid package tarball" in (await publish(b"text")).err
    assert "symbolic link" in (await publish(package("core"), "--docs", str(docs))).err
    assert "no index.html" in (await publish(package("core"), "--docs", str(docs / "css"))).err
    assert (await publish(package("core"), key="wrong")).code == 4
    assert (await publish(package("core"), organization="")).code == 2
    assert (await mara.get(RELEASE)).status == 404
