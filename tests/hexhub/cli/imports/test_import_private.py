"""An import from another HexHub succeeds only if it could see the private packages."""

import json
import re
import shlex
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from hexhub.schema import Rule
from hexhub.sites import repo_mirror
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated, serving
from tests.hexhub.mirrors import mirroring
from tests.hexhub.packages import docs, package
from tests.support.source_registry import FINGERPRINT, Registry

pytestmark = pytest.mark.extended

GUIDE = Path(__file__).parents[4] / "docs/operations/migration.md"
PASSWORD = "a good password"


class Migration:
    def __init__(self, source, nora, node, mara, folder):
        self.source, self.nora, self.node, self.mara, self.folder = source, nora, node, mara, folder

    async def run(self, line):
        line = line.replace("https://old.example.com", self.source.url)
        line = re.sub(r"old\.(pem|key|yaml)", lambda found: str(self.folder / found[0]), line)
        return await self.node(*shlex.split(line)[1:], XDG_CACHE_HOME=str(self.folder))

    async def run_guide(self, *, for_hexhub, more=""):
        lines = re.findall(r"^hexhub import hub https://old.*", GUIDE.read_text(), re.MULTILINE)
        (line,) = [each for each in lines if ("--organization" in each) == for_hexhub]
        return await self.run(f"{line} {more}")


@pytest.fixture
async def migration(request, tmp_path, upstream_keys):
    async with AsyncExitStack() as stack:
        if getattr(request, "param", "") == "mirror":
            pair = await stack.enter_async_context(mirroring(tmp_path / "old", upstream_keys))
            source = pair.hub
        else:
            source = await stack.enter_async_context(hubs.running(tmp_path / "old"))
        node = await stack.enter_async_context(operated(tmp_path / "new"))
        nora, mara = await source.user("nora"), await node.hub.user("mara", password=PASSWORD)
        await source.organization("acme", nora)
        await node.hub.organization("acme", mara)
        assert (await nora.publish(package("ledger"), repository="acme")).status == 201
        await nora.post("/api/repos/acme/packages/ledger/releases/1.0.0/docs", data=docs())
        key = await source.key("acme", "repository:acme", "api:read", organization=True)
        (tmp_path / "old.key").write_text(key.authorization)
        (tmp_path / "old.pem").write_bytes(source.hub.keys.public_key_pem)
        yield Migration(source, nora, node, mara, tmp_path)


@pytest.mark.parametrize("migration", ["plain", "mirror"], indirect=True)
async def test_the_guide_moves_private_packages(migration):
    wrong = await migration.run_guide(for_hexhub=False)
    assert wrong.code in (7, 10)
    assert "--organization NAME and --key-file FILE" in wrong.out + wrong.err

    done = await migration.run_guide(for_hexhub=True)
    assert (done.code, "found no differences" in done.out) == (0, True), done
    tarball = await migration.mara.get("/repos/acme/tarballs/ledger-1.0.0.tar")
    assert tarball.body == package("ledger")
    assert (await migration.mara.get("/repos/acme/docs/ledger-1.0.0.tar.gz")).status == 200


async def test_the_guide_carries_the_rules_and_approvals_over(migration):
    source, guide = migration.source, GUIDE.read_text()
    for hub in (source, migration.node.hub):
        await hub.user("olaf")
    await migration.node.hub.user("nora")
    await migration.nora.post("/api/orgs/acme/members", {"name": "olaf", "role": "admin"})
    async with serving(source) as old:
        assert (await old("org", "publishing", "acme", "--approvals", "1")).code == 0
        assert (await old("rules", "deny", "acme/ledger")).code == 0
        assert "hexhub export > old.yaml" in guide
        (migration.folder / "old.yaml").write_text((await old("export")).out)
    await source.hub.store.transact(lambda tx: [tx.delete(row) for row in list(tx.scan(Rule))])
    assert (await migration.run_guide(for_hexhub=True)).code == 0
    for line in re.findall(r"^hexhub apply .*", guide, re.MULTILINE):
        assert (await migration.run(line)).code == 0
    assert (await migration.mara.get("/repos/acme/tarballs/ledger-1.0.0.tar")).status != 200
    staged = await migration.mara.publish(package("core"), repository="acme")
    assert "awaiting approval" in staged.headers["X-Hex-Message"]


@pytest.mark.parametrize("has_header", [True, False], ids=["current", "before 0.6.0"])
async def test_only_the_public_repository_is_unverified_until_confirmed(
    migration, monkeypatch, has_header
):
    if not has_header:
        monkeypatch.setattr(repo_mirror, "HUB_HEADER", "X-Other")
    await migration.nora.publish(package("toolbox"))
    for more in ("--dry-run", "", ""):  # a repetition proves nothing either
        done = await migration.run_guide(for_hexhub=False, more=f"--json {more}")
        assert done.code == 10
        assert "--organization NAME and --key-file" in json.loads(done.out)["unverified"]["source"]
    assert (await migration.run_guide(for_hexhub=False, more="--rename")).code == 0
    assert (await migration.run_guide(for_hexhub=False, more="--repository hexpm")).code == 0


async def test_an_empty_organization_succeeds_only_if_it_is_known_to_be_empty(migration):
    source = migration.source
    await source.organization("zenith", migration.nora)
    await migration.node.hub.organization("zenith", migration.mara)

    async def run(*permissions):
        key = await source.key("zenith", "repository:zenith", *permissions, organization=True)
        (migration.folder / "old.key").write_text(key.authorization)
        more = "--organization zenith --repository zenith --json"
        done = await migration.run_guide(for_hexhub=True, more=more)
        return done.code, json.loads(done.out)

    code, report = await run("api:read")
    assert (code, report["unverified"], report["warnings"]) == (0, {}, {})
    code, report = await run()
    assert (code, "api:read" in report["unverified"]["blocked releases"]) == (10, True)

    assert (await migration.nora.publish(package("hidden"), repository="zenith")).status == 201
    async with serving(source) as old:
        assert (await old("rules", "deny", "zenith/hidden")).code == 0
    code, report = await run("api:read")
    assert (code, "hidden 1.0.0" in json.dumps(report)) == (10, True)


async def test_an_import_that_cannot_detect_blocked_releases_is_unverified(migration):
    key = await migration.source.key("acme", "repository:acme", organization=True)
    (migration.folder / "old.key").write_text(key.authorization)
    options = "--public-key old.pem --key-file old.key --repository acme --user mara --no-owners"
    for source in (
        "https://old.example.com --organization acme",
        "https://old.example.com/repos/acme",
    ):
        done = await migration.run(f"hexhub import hub {source} {options} --json")
        assert (done.code, list(json.loads(done.out)["unverified"])) == (10, ["blocked releases"])


async def test_another_server_keeps_its_exit_codes(migration):
    registry = Registry("hexpm")
    with registry.serve() as url:
        line = f"hexhub import hub {url} --fingerprint {FINGERPRINT} --repository acme --user mara"
        registry.build()
        empty = await migration.run(line)
        assert (empty.code, "no packages were found" in empty.out) == (0, True)
        assert "no differences" not in empty.out
        registry.add(package("shop"))
        registry.build()
        assert (await migration.run(line)).code == 0


async def test_an_imported_release_names_no_publisher(migration):
    assert (await migration.run_guide(for_hexhub=True)).code == 0
    release = await migration.mara.get("/api/repos/acme/packages/ledger/releases/1.0.0")
    assert release.value["publisher"] is None
    browser = Browser(migration.node.hub)
    await browser.sign_in("mara", PASSWORD)
    for path in ("/packages/acme/ledger", "/packages/acme/ledger?show=versions", "/"):
        page = await browser.get(path)
        assert page.status == 200
        assert not re.search(r"by\s+<a[^>]*mara", page.text), path
    await migration.mara.publish(package("ledger", "1.1.0"), repository="acme")
    page = await browser.get("/packages/acme/ledger")
    assert re.search(r"by\s+<a[^>]*mara", page.text)
