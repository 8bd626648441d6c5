"""`hexhub import hub` verifies another hub's packages against its key, and can resume."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest
import pytest_asyncio

from cluster import Transaction
from hexhub.cli.imports import source_client
from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import retention
from hexhub.formats.advisories import osv
from hexhub.formats.crypto import signing_key
from hexhub.mirror.signatures import verification
from hexhub.schema import Mail, Owner, Release, Retention
from tests.hexhub import faults, hubs
from tests.hexhub.cli.commands import Node, Output, operated
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.mirrors import mirroring
from tests.hexhub.packages import Requirement, docs, package
from tests.support.advisories import record

pytestmark = [pytest.mark.extended, pytest.mark.asyncio(loop_scope="module")]


@dataclass
class ImportHubs:
    """A hub to import from, one to import into."""

    source: TestHub
    node: Node
    mara: Person
    folder: Path

    async def __call__(self, *more: str, **environ: str) -> tuple[Output, dict[str, Any]]:
        pem = self.folder / "source.pem"
        pem.write_bytes(self.source.hub.keys.public_key_pem)
        arguments = ["import", "hub", self.source.url, "--public-key", str(pem), *more]
        environ["XDG_CACHE_HOME"] = str(self.folder)
        done = await self.node(*arguments, "--user", "zoe", "--json", **environ)
        return done, json.loads(done.out) if done.out.startswith("{") else {}

    def key_file(self, key: str | None) -> tuple[str, str]:
        path = self.folder / "key"
        path.write_text(f"{key}\n")
        return "--key-file", str(path)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def two(
    tmp_path_factory: pytest.TempPathFactory, transport: str
) -> AsyncIterator[ImportHubs]:
    tmp_path = tmp_path_factory.mktemp("two")
    async with AsyncExitStack() as stack:
        source = await stack.enter_async_context(hubs.running(tmp_path / "source"))
        node = await stack.enter_async_context(operated(tmp_path / "here", transport))
        mara = await source.user("mara")
        for name in ("zoe", "mara", "olga"):
            await node.hub.user(name)
        yield ImportHubs(source, node, mara, tmp_path)


def _age(tx: Transaction, package: str, version: str, moment: datetime) -> None:
    release = tx.get(Release, "hexpm", package, version)
    assert release is not None
    tx.put(msgspec.structs.replace(release, created_at=moment))


async def test_import_copies_releases_owners_retirements_and_docs(two: ImportHubs) -> None:
    bodies = {version: package("decimal", version) for version in ("1.0.0", "1.10.0", "1.9.0-rc.1")}
    for body in (*bodies.values(), package("ecto")):
        assert (await two.mara.publish(body)).status == 201
    for who in ("olga", "pit"):
        await two.source.user(who)
        added = await two.mara.put(
            f"/api/packages/decimal/owners/{who}@example.org", {"level": "maintainer"}
        )
        assert added.status == 204
    await two.mara.post("/api/packages/decimal/releases/1.10.0/docs", data=docs("ten"))
    await two.mara.post(
        "/api/packages/decimal/releases/1.0.0/retire", {"reason": "security", "message": "leaks"}
    )
    long_ago = datetime(2020, 2, 1, 12, 30, tzinfo=UTC)
    await two.source.hub.store.transact(_age, "decimal", "1.0.0", long_ago)
    key = two.key_file(two.mara.authorization)
    only = ("--package", "decimal", "--package", "ecto")

    done, report = await two("--dry-run", *only, *key)
    assert (done.code, report["counts"]["release would be imported"]) == (0, 4)
    assert (await two.node.hub.nobody.get("/api/packages/decimal")).status == 404

    done, report = await two(*only, *key)
    assert done.code == 0, done
    assert report["counts"] == {
        "release imported": 4,
        "docs imported": 1,
        "retirement imported": 1,
        "owner there": 2,
        "owner imported": 1,
        "owners without an account here": 1,
    }
    for version, body in bodies.items():
        got = await two.node.hub.nobody.get(f"/tarballs/decimal-{version}.tar")
        assert got.body == body
    here, there = two.node.hub.hub, two.source.hub
    with here.store.view() as view, there.store.view() as other:
        for version in bodies:
            new, old = (v.get(Release, "hexpm", "decimal", version) for v in (view, other))
            assert new is not None
            assert old is not None
            assert (new.outer_checksum, new.inner_checksum) == (
                old.outer_checksum,
                old.inner_checksum,
            )
            assert (new.retirement, new.docs_checksum) == (old.retirement, old.docs_checksum)
        owners = {row.username: row.level for row in view.scan(Owner, "hexpm", "decimal")}
        oldest = view.get(Release, "hexpm", "decimal", "1.0.0")
        assert oldest is not None
        assert oldest.created_at == long_ago
        # Nobody is told of what is old.
        assert {mail.template for mail in view.scan(Mail)} == {"key_created"}
    assert owners == {"mara": "full", "olga": "maintainer"}

    done, report = await two(*only, *key)
    assert (done.code, report["counts"]["release there"]) == (0, 4)
    assert "release imported" not in report["counts"]
    assert "docs imported" not in report["counts"]


async def test_importing_a_private_organization_requires_a_key(two: ImportHubs) -> None:
    await two.source.organization("acme", two.mara)
    await two.node.hub.organization("ours", Person(two.node.hub, "zoe", None))
    body = package("secret_sauce")
    assert (await two.mara.publish(body, repository="acme")).status == 201
    await two.mara.post("/api/repos/acme/packages/secret_sauce/releases/1.0.0/docs", data=docs())
    where = ("--organization", "acme", "--repository", "ours")
    done, _ = await two(*where)
    assert done.code == 1
    assert "no such repository, or the key may not read it" in done.err
    assert "specify --key-file" in done.err
    done, report = await two(*where, *two.key_file(two.mara.authorization))
    assert (done.code, report["counts"]["release imported"]) == (0, 1), done
    assert two.mara.authorization is not None
    assert two.mara.authorization not in done.out + done.err
    reader = await two.node.hub.key("zoe", "repositories")
    assert (await reader.get("/repos/ours/tarballs/secret_sauce-1.0.0.tar")).body == body
    assert (await reader.get("/repos/ours/docs/secret_sauce-1.0.0.tar.gz")).body == docs()
    assert (await two.node.hub.nobody.get("/tarballs/secret_sauce-1.0.0.tar")).status == 404


async def test_a_registry_signed_with_another_key_is_not_imported(two: ImportHubs) -> None:
    await two.mara.publish(package("signed"))
    done = await two.node(
        "import", "hub", two.source.url, "--fingerprint", "SHA256:other", "--user", "zoe"
    )
    assert done.code == 7
    assert two.source.hub.keys.fingerprint in done.err
    pem = two.folder / "another.pem"
    pem.write_bytes(signing_key.public_key_pem(verification.public_key(None)))
    done = await two.node(
        "import", "hub", two.source.url, "--public-key", str(pem), "--user", "zoe"
    )
    assert (done.code, "bad signature" in done.err) == (7, True)
    assert (await two.node.hub.nobody.get("/api/packages/signed")).status == 404


async def test_a_tarball_with_a_wrong_checksum_is_skipped_and_reported(
    two: ImportHubs, monkeypatch: pytest.MonkeyPatch
) -> None:
    for body in (package("changed"), package("same")):
        await two.mara.publish(body)
    real = source_client.SourceClient.tarball

    async def changed(self: source_client.SourceClient, name: str, version: str) -> bytes | None:
        body = await real(self, name, version)
        return package(name, text="evil") if name == "changed" else body

    monkeypatch.setattr(source_client.SourceClient, "tarball", changed)
    done, report = await two("--package", "changed", "--package", "same")
    assert done.code == 10
    assert report["skipped"] == {
        "changed-1.0.0.tar": "the checksum does not match the source registry"
    }
    assert report["counts"]["release imported"] == 1


async def test_an_interrupted_import_resumes(
    two: ImportHubs, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(5):
        await two.mara.publish(package("longer", f"1.{number}.0"))
    real, requested = source_client.SourceClient.tarball, 0

    async def failing(self: source_client.SourceClient, name: str, version: str) -> bytes | None:
        nonlocal requested
        requested += 1
        if requested == 3:
            raise source_client.SourceUnavailable("the cable is out")
        return await real(self, name, version)

    monkeypatch.setattr(source_client.SourceClient, "tarball", failing)
    done, report = await two("--package", "longer")
    assert done.code == 10
    assert "the cable is out; run this again" in report["skipped"]["what was left"]
    assert report["counts"]["release imported"] == 2
    done, report = await two("--package", "longer")
    assert done.code == 0
    assert report["counts"]["release there"] == 2
    assert report["counts"]["release imported"] == 3


@pytest.mark.parametrize("fault", ["503", "reset", "truncate"])
async def test_a_transient_source_failure_is_retried(
    two: ImportHubs, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    monkeypatch.setattr(source_client, "WAIT_S", 0.01)
    name = f"shaky_{fault}"
    await two.mara.publish(package(name))
    async with faults.fault_proxy(two.source.url) as between:
        between.fault, between.times, between.only = fault, 2, "/tarballs/"
        done = await two.node(
            "import",
            "hub",
            between.url,
            "--fingerprint",
            two.source.hub.keys.fingerprint,
            "--user",
            "zoe",
            "--package",
            name,
        )
        assert done.code == 0, done
        assert between.requests[f"/tarballs/{name}-1.0.0.tar"] == 3
    got = await two.node.hub.nobody.get(f"/tarballs/{name}-1.0.0.tar")
    assert got.body == package(name)


async def test_import_from_a_merged_repository_copies_only_hosted_packages(
    two: ImportHubs, tmp_path: Path, upstream_keys: tuple[Path, Path]
) -> None:
    async with mirroring(tmp_path, upstream_keys) as pair:
        await pair.publish("moss", "1.0.0")
        assert (await pair.mara.publish(package("our_own"))).status == 201
        arguments = (
            "--fingerprint",
            pair.hub.hub.keys.fingerprint,
            "--user",
            "zoe",
            "--package",
            "our_own",
        )
        # At the root the upstream's bytes are served, which another key signed.
        done = await two.node("import", "hub", pair.hub.url, "--fingerprint", "x", "--user", "zoe")
        assert done.code == 7
        done = await two.node("import", "hub", f"{pair.hub.url}/repo", *arguments, "--json")
    assert done.code == 0, done
    assert json.loads(done.out)["counts"]["release imported"] == 1
    assert (await two.node.hub.nobody.get("/api/packages/moss")).status == 404


async def test_an_api_key_is_never_sent_over_plain_http(two: ImportHubs) -> None:
    done = await two.node(
        "import",
        "hub",
        "http://hub.example.org",
        "--fingerprint",
        "SHA256:x",
        *two.key_file("secret"),
        "--user",
        "zoe",
    )
    assert done.code == 2
    assert "unencrypted" in done.err


async def test_import_requires_a_fingerprint_or_public_key(two: ImportHubs) -> None:
    done = await two.node("import", "hub", two.source.url, "--user", "zoe")
    assert done.code == 2
    assert "--fingerprint" in done.err


async def test_an_unqualified_dependency_stays_private_before_it_is_imported(
    two: ImportHubs,
) -> None:
    await two.source.organization("beam", two.mara)
    await two.node.hub.organization("moved", Person(two.node.hub, "zoe", None))
    for body in (package("inner"), package("outer", requirements={"inner": Requirement("1.0.0")})):
        assert (await two.mara.publish(body, repository="beam")).status == 201
    where = ("--organization", "beam", "--repository", "moved", "--package", "outer")
    await two(*where, *two.key_file(two.mara.authorization))
    with two.node.hub.hub.store.view() as view:
        assert view.get(Release, "moved", "outer", "1.0.0").requirements[0].repository == "moved"


async def test_releases_that_a_rule_of_the_source_hides_are_listed(
    two: ImportHubs, tmp_path: Path, transport: str
) -> None:
    await two.node.hub.organization("cooled", Person(two.node.hub, "zoe", None))
    async with operated(tmp_path, transport) as source:
        mara = await source.hub.user("mara")
        await source.hub.organization("acme", mara)
        for body in (package("oak"), package("oak", "2.0.0"), package("pine")):
            assert (await mara.publish(body, repository="acme")).status == 201
        for rule in (("oak", "--version", "2.0.0"), ("pine",)):
            assert (await source("rules", "deny", *rule, "--repository", "acme")).code == 0
        other = ImportHubs(source.hub, two.node, mara, tmp_path)
        where = ("--organization", "acme", "--repository", "cooled", "--no-owners")
        done, report = await other(*where, *other.key_file(mara.authorization))
    assert (done.code, set(report["differences"])) == (10, {"oak 2.0.0", "pine 1.0.0"})


async def test_an_owning_organization_is_confirmed_outside_the_repository_url(
    two: ImportHubs,
) -> None:
    await two.source.organization("growers", two.mara)
    await two.node.hub.organization("growers", await two.node.hub.user("grower"))
    await two.mara.publish(package("yew"))
    await two.mara.put("/api/packages/yew/owners/growers", {"transfer": True})
    key = two.key_file(two.mara.authorization)
    done, _ = await two("--organization", "hexpm", "--package", "yew", *key)
    assert done.code == 0, done
    with two.node.hub.hub.store.view() as view:
        assert [row.username for row in view.scan(Owner, "hexpm", "yew")] == ["growers"]


async def test_an_advisory_that_is_not_copied_is_reported(two):
    async def advise(hub):
        records = [osv.read(record("A-1", "flawed"))]
        await hub.store.transact(advisories.put, OPERATOR, records, hub.now())

    await two.mara.publish(package("flawed"))
    await advise(two.source.hub)
    _, report = await two("--package=flawed", "--no-owners")
    assert "advisory import" in report["warnings"]["advisory A-1 of flawed"]
    await advise(two.node.hub.hub)
    _, report = await two("--package=flawed", "--no-owners")
    assert report["warnings"] == {}


async def test_retention_waits_90_days_for_the_downloads_of_imported_releases(two):
    for version in ("1.0.0", "2.0.0"):
        await two.mara.publish(package("aged", version))
    await two.source.hub.store.transact(_age, "aged", "1.0.0", datetime(2020, 1, 1, tzinfo=UTC))
    await two("--package=aged", "--no-owners")
    await two.node("retention", "set", "hexpm/aged", "--keep=1", "--keep-days=1", "--only=all")
    hub = two.node.hub.hub
    with hub.store.view() as view:
        (policy,) = view.scan(Retention)
        for days, expired in ((89, []), (91, ["1.0.0"])):
            later = hub.now() + timedelta(days=days)
            assert retention.releases_to_expire(view, policy, "aged", later) == expired
