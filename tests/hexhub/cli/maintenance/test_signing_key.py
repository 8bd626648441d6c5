"""`hexhub signing-key`, and everything that must follow a rotation."""

from __future__ import annotations

import base64
import json
import re
import subprocess

import msgspec
import pytest

from cluster import Change
from hexhub.backup import reencryption
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.core.encryption import StaleRootSecret
from hexhub.domain.operations import signing_keys
from hexhub.errors import Invalid
from hexhub.formats.crypto import attestation, signing_key
from hexhub.formats.repository import envelope
from hexhub.schema import AuditRecord, Provenance, Release
from hexhub.services.repositories.registry_key import RegistryKey
from tests.hexhub import hubs, mirrors
from tests.hexhub.backup.archives import backup, restore_backup
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package
from tests.programs import require
from tests.support.node import ROOT

OLD = signing_key.load_private_key(hubs.SIGNING_KEY.read_bytes())
NEW_ROOT = b"n" * 40


@pytest.fixture(scope="module")
def new():
    return signing_key.generate()


@pytest.fixture
async def node(tmp_path, transport):
    async with operated(tmp_path, transport) as running:
        yield running


async def rotate(hub, key, *, root=None, replaces=None):
    keys = hub.hub.keys
    arguments = (root or keys.root, replaces or keys.fingerprint, key, bytes(12), hub.hub.now())
    await hub.hub.store.transact(signing_keys.rotate, OPERATOR, *arguments)


def payload(response, key):
    assert response.status == 200, response.body
    return envelope.unseal(response.body, key.public_key(), size_max=1 << 20)


async def assert_resigned(hub, client, paths, new):
    for _ in range(3):  # fill the response cache
        before = {path: await client.get(path) for path in paths}
    await rotate(hub, new)
    for path, old in before.items():
        assert "Last-Modified" not in old.headers
        after = await client.get(path, If_None_Match=old.headers["ETag"])
        assert payload(after, new) == payload(old, OLD), path


@pytest.mark.parametrize(
    "serving_mode", ["hot", pytest.param("readers", marks=pytest.mark.release)]
)
async def test_hosted_and_filtered_resources_are_signed_again(
    tmp_path, serving_mode, new, transport
):
    async with operated(tmp_path, transport, serving_mode=serving_mode) as node:
        mara = await node.hub.user("mara")
        await node.hub.organization("acme", mara)
        for repository in (None, "acme"):
            await mara.publish(package("core"), repository=repository)
        (tmp_path / "policy.json").write_text('{"visibility": "public"}')
        for command in (
            ("rules", "deny", "other", "--repository", "acme"),
            ("policy", "put", "acme", "strict", str(tmp_path / "policy.json")),
        ):
            done = await node(*command)
            assert done.code == 0, done
        paths = [
            f"{base}/{path}"
            for base in ("", "/repo", "/repos/acme")
            for path in ("names", "versions", "packages/core")
        ]
        assert signing_key.fingerprint(OLD).encode() in (await mara.get("/setup")).body
        await assert_resigned(node.hub, mara, [*paths, "/repos/acme/policies/strict"], new)
        assert signing_key.fingerprint(new).encode() in (await mara.get("/setup")).body


async def test_the_merged_repository_is_signed_again(tmp_path, upstream_keys, new):
    async with mirrors.mirroring(tmp_path, upstream_keys, use_cache=True) as pair:
        await pair.publish("pine", "1.0.0")
        transparent = (await pair.get("/packages/pine")).body
        paths = ("/repo/names", "/repo/versions", "/repo/packages/pine")
        await assert_resigned(pair.hub, pair.hub.nobody, paths, new)
        assert (await pair.get("/packages/pine")).body == transparent


async def test_a_downstream_hub_needs_the_new_key_and_keeps_its_cache(tmp_path, new):
    pem = tmp_path / "upstream.pem"
    pem.write_bytes(signing_key.public_key_pem(OLD))
    async with hubs.running(tmp_path / "upstream") as upstream:
        author = await upstream.user("author")
        for name in ("pine", "oak"):
            await author.publish(package(name))
        settings = mirrors.mirror_settings(upstream, (None, pem))
        async with hubs.running(tmp_path / "hub", **settings) as hub:
            payload(await hub.nobody.get("/packages/pine"), OLD)
            await rotate(upstream, new)
            payload(await hub.nobody.get("/packages/pine"), OLD)
            assert (await hub.nobody.get("/packages/oak")).status == 502
        pem.write_bytes(signing_key.public_key_pem(new))
        async with hubs.running(tmp_path / "hub", **settings) as hub:
            for name in ("pine", "oak"):
                payload(await hub.nobody.get(f"/packages/{name}"), new)


@pytest.mark.socket_only("uses two hubs")
async def test_a_file_with_the_old_signature_is_replaced_while_caching_is_paused(
    tmp_path, new, monkeypatch, transport
):
    pem = tmp_path / "upstream.pem"
    pem.write_bytes(signing_key.public_key_pem(OLD))
    async with hubs.running(tmp_path / "upstream") as upstream:
        await (await upstream.user("author")).publish(package("oak"))
        settings = mirrors.mirror_settings(upstream, (None, pem))
        async with operated(tmp_path / "hub", transport, **settings) as node:
            assert (await node("mirror", "add", "oak")).code == 0
        await rotate(upstream, new)
        pem.write_bytes(signing_key.public_key_pem(new))
        monkeypatch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda folder: 100 << 20)
        async with hubs.running(tmp_path / "hub", **settings) as hub:
            root = await hub.user("root", admin=True, permissions=("admin",))
            payload(await root.get("/api/admin/mirror/bytes?path=packages/oak"), new)


@pytest.mark.socket_only("uses three hubs")
async def test_an_offline_hub_accepts_a_new_bundle_with_the_new_key(tmp_path, new, transport):
    pem, bundle = tmp_path / "upstream.pem", str(tmp_path / "bundle.tar")
    async with hubs.running(tmp_path / "upstream") as upstream:
        await (await upstream.user("author")).publish(package("oak"))
        settings = mirrors.mirror_settings(upstream, (None, pem))
        for key in (OLD, new):
            pem.write_bytes(signing_key.public_key_pem(key))
            if key is new:
                async with operated(
                    tmp_path / "offline", transport, offline="true", **settings
                ) as offline:
                    assert (await offline("mirror", "import", bundle)).code != 0
                    assert "current key" in (await offline("mirror", "export", bundle)).err
            async with operated(tmp_path / "online", transport, **settings) as online:
                # The export begins while the downloads are still being stored.
                online.hub.timings.mirror_store_delay_s = 0.5
                if key is OLD:
                    assert (await online.hub.nobody.get("/tarballs/oak-1.0.0.tar")).status == 200
                    await rotate(upstream, new)
                done = await online("mirror", "export", bundle)
                assert done.code == 0, done
            async with operated(
                tmp_path / "offline", transport, offline="true", **settings
            ) as offline:
                done = await offline("mirror", "import", bundle)
                assert done.code == 0, done
                payload(await offline.hub.nobody.get("/packages/oak"), key)
                assert (await offline.hub.nobody.get("/tarballs/oak-1.0.0.tar")).status == 200


@pytest.mark.release
def test_the_manual_verifies_an_attestation_offline(tmp_path, new):
    for program in ("jq", "openssl"):
        require(program)
    page = (ROOT / "docs/operations/signing-key-rotation.md").read_text("utf-8")
    (script,) = re.findall(r"```sh\n(jq .*?)```", page, flags=re.S)
    statement = attestation.encode_statement("é.tar", bytes(32), {})
    (tmp_path / "retired.pem").write_bytes(signing_key.public_key_pem(OLD))
    for key, code in ((OLD, 0), (new, 1)):
        (tmp_path / "saved.json").write_bytes(msgspec.json.encode(attestation.sign(statement, key)))
        assert subprocess.run(["sh", "-c", script], cwd=tmp_path, check=False).returncode == code


async def test_rotation_is_confirmed_listed_and_audited(node):
    hub, old = node.hub.hub, signing_key.fingerprint(OLD)
    assert (await node("signing-key", "instructions")).code == 1
    for stdin in ("", "n\n"):
        assert (await node("signing-key", "rotate", stdin=stdin)).code != 0
    assert old in (await node("signing-key", "rotate", "--dry-run")).out
    assert hub.keys.fingerprint == old

    done = await node("signing-key", "rotate", "--yes")
    assert hub.keys.public_key_pem.decode().strip() in done.out
    assert done.out.endswith((await node("signing-key", "instructions")).out)
    current, retired = json.loads((await node("signing-key", "list", "--json")).out)
    assert current["fingerprint"] == hub.keys.fingerprint != old == retired["fingerprint"]
    assert current["activated_at"] == retired["retired_at"] != current["retired_at"]
    assert f"{old}  retired" in (await node("signing-key", "list")).out
    with hub.store.view() as view:
        (row,) = [row for row in view.scan(AuditRecord) if row.action == "signing_key.rotate"]
    assert row.params == {"fingerprint": hub.keys.fingerprint, "previous": old}

    get = node.hub.nobody.get
    assert (await get("/public_key")).body.decode() == current["pem"]
    assert "max-age=0" in (await get("/public_key")).headers["Cache-Control"]
    assert (await get(f"/public_key?fingerprint={old}")).body.decode() == retired["pem"]
    assert (await get("/public_key?fingerprint=SHA256:other")).status == 404


async def test_a_supplied_key_must_be_private_and_unused(node, tmp_path, new):
    async def rotate_to(pem):
        (tmp_path / "key.pem").write_bytes(pem)
        command = ("signing-key", "rotate", "--to-file", str(tmp_path / "key.pem"))
        dry_run, done = await node(*command, "--dry-run"), await node(*command, "--yes")
        assert dry_run.code == done.code
        assert done.code in (0, 5)
        return done

    for pem in (b"", signing_key.public_key_pem(new)):
        assert "not a PEM private key" in (await rotate_to(pem)).err
    assert (await rotate_to(signing_key.private_key_pem(new))).code == 0
    for key in (OLD, new):
        assert "already used" in (await rotate_to(signing_key.private_key_pem(key))).err
    assert node.hub.hub.keys.fingerprint == signing_key.fingerprint(new)
    with node.hub.hub.store.view() as view:
        assert "PRIVATE" not in repr(list(view.scan(AuditRecord)))


async def test_an_outdated_request_blocks_rotation(hub, new):
    with pytest.raises(Invalid):
        await rotate(hub, new, replaces="SHA256:other")


async def test_a_node_with_a_stale_root_secret_never_signs_with_a_retired_key(hub, new):
    await reencryption.rotate(hub.hub.store, hub.hub.keys.root, NEW_ROOT)
    payload(await hub.nobody.get("/names"), OLD)
    with pytest.raises(StaleRootSecret):
        await rotate(hub, new)
    await rotate(hub, new, root=NEW_ROOT)  # as a restarted member would
    assert (await hub.nobody.get("/names")).status == 503
    assert (await hub.nobody.get("/public_key")).body == signing_key.public_key_pem(new)


async def test_a_snapshot_install_loads_the_new_key(hub, new):
    listeners = []

    class Tables:
        view = hub.hub.store.view
        subscribe = listeners.append

    key = RegistryKey(Tables(), hub.hub.keys.root, OLD)
    await rotate(hub, new)
    listeners[0](Change(1, None))
    assert key.private.private_numbers() == new.private_numbers()


@pytest.mark.release
async def test_restart_and_restore_with_the_retired_key_in_signing_key_file(tmp_path, new):
    async with hubs.running(tmp_path) as hub:
        await (await hub.user("mara")).publish(package("core"))
        await backup(hub, tmp_path / "before.tar.gz")
        await rotate(hub, new)
        await backup(hub, tmp_path / "after.tar.gz")
    async with hubs.running(tmp_path) as hub:
        payload(await hub.nobody.get("/names"), new)
    for name, key, count in (("before", OLD, 1), ("after", new, 2)):
        await restore_backup(tmp_path / f"{name}.tar.gz", tmp_path / name, root=NEW_ROOT)
        async with hubs.running(tmp_path / name, secret_key_base=NEW_ROOT.decode()) as hub:
            payload(await hub.nobody.get("/names"), key)
            assert len(hub.hub.keys.registry.public_keys) == count


async def test_a_retired_key_verifies_only_statements_that_the_current_key_confirms(
    node, tmp_path, new
):
    def mark_as_built(tx):
        built = Provenance(kind="ci", by="ci", issuer="https://ci.example.com", commit="3f2c1a9")
        release = tx.get(Release, "hexpm", "core", "1.0.0")
        tx.put(msgspec.structs.replace(release, provenance=built))

    async def verify(saved, pinned=new, version="1.0.0"):
        (tmp_path / "saved.json").write_bytes(saved)
        (tmp_path / "core.tar").write_bytes(package("core", version))
        return await node(
            *("verify", str(tmp_path / "core.tar"), "--hub", node.hub.url),
            *("--fingerprint", signing_key.fingerprint(pinned)),
            *("--attestation", str(tmp_path / "saved.json")),
        )

    def signed(statement, key):
        return msgspec.json.encode(attestation.sign(statement, key))

    mara = await node.hub.user("mara")
    await mara.publish(package("core"))
    await node.hub.hub.store.transact(mark_as_built)
    saved = (await mara.get("/api/packages/core/releases/1.0.0/provenance")).body
    statement = base64.b64decode(json.loads(saved)["payload"])
    assert "never used" in (await verify(signed(statement, new), pinned=OLD)).err
    await rotate(node.hub, new)
    await mara.publish(package("core", "2.0.0"))

    assert f"retired key {signing_key.fingerprint(OLD)}" in (await verify(saved)).out
    for done, reason in (
        (await verify(saved, pinned=OLD), "fingerprint mismatch"),
        (await verify(signed(statement.replace(b"3f2c1a9", b"0000000"), OLD)), "differs"),
        (await verify(saved, version="2.0.0"), "HTTP 404"),
        (await verify(signed(b"[]", OLD)), "not a JSON object"),
        (await verify(b""), "invalid DSSE envelope"),
    ):
        assert (done.code, reason in done.err) == (1, True), done
