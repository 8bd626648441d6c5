"""Compares the transports for commands whose own tests use only the control socket."""

import json
from datetime import timedelta

import pytest
from structlog.testing import capture_logs

from tests.end_to_end.support.phoenix_backups import phoenix_backup
from tests.hexhub import grants
from tests.hexhub.cli import commands
from tests.hexhub.packages import package
from tests.hexhub.storage import buckets
from tests.support.issuer import issuing

EXIT_CODES = {
    "package approve acme/core 1.0.0": 0,
    "package reject acme/core 2.0.0 --reason broken": 0,
    "package staged": 0,
    "package allow acme/plug": 0,
    "package allowed": 0,
    "package disallow acme/plug": 0,
    "package reserved": 0,
    "publisher list acme/core": 0,
    "rules license allow MIT": 0,
    "rules license allow ISC": 0,
    "rules license deny GPL-3.0-only": 0,
    "org publishing acme": 0,
    "package publishing acme/core": 0,
    "user verify-email mara": 0,
    "user admin mara": 0,
    "user sign-out mara": 0,
    "user two-factor-off mara": 0,
    "storage sweep --dry-run": 0,
    "storage claim --dry-run": 0,
    "storage verify --deep": 0,
    "cluster restart-plan": 0,
    "client remove missing": 3,
    "issuer remove missing": 3,
    "issuer test missing": 3,
    "retention restore acme/core 9.0.0": 3,
    "user unlink missing": 3,
    "user verify-email missing": 3,
    "mirror list": 5,
}


@pytest.mark.release
async def test_output_and_exit_codes_are_equal(tmp_path):
    outputs = {}
    for transport in ("socket", "http"):
        async with commands.operated(tmp_path / transport, transport) as node:
            mara = await node.hub.user("mara")
            await node.hub.user("nora")
            await node.hub.organization("acme", mara, nora="admin")
            await grants.second_factor(node.hub, "mara")
            assert (await node("org", "publishing", "acme", "--approvals", "1")).code == 0
            for version in ("1.0.0", "2.0.0"):
                await mara.publish(package("core", version), repository="acme")
            outputs[transport] = {line: await node(*line.split()) for line in EXIT_CODES}
    assert outputs["http"] == outputs["socket"]
    assert {line: output.code for line, output in outputs["http"].items()} == EXIT_CODES


async def succeed(node, line):
    with capture_logs():  # The node shares standard output with the command.
        output = await node(*line.split(), "--json")
    assert output.code == 0, output
    return json.loads(output.out)


async def test_issuers_and_clients_are_added_and_removed(tmp_path, transport):
    async with commands.operated(tmp_path, transport) as node, issuing() as issuer:
        await succeed(node, f"issuer add ci {issuer.url} --kind github")
        assert (await succeed(node, "issuer test ci"))["keys"] == 1
        await succeed(node, "user create tomas --email tomas@example.org")
        mapped = await succeed(node, "issuer map ci Renovate[bot] tomas")
        assert (mapped["login"], mapped["username"]) == ("renovate[bot]", "tomas")
        assert await succeed(node, "issuer logins ci") == [mapped]
        assert await succeed(node, "issuer unmap ci renovate[bot]") == mapped
        assert await succeed(node, "issuer remove ci") == {"name": "ci", "publishers": 0}
        client = await succeed(
            node, "client create app --redirect-uri https://example.org/ --scope api"
        )
        assert await succeed(node, f"client remove {client['client_id']}") == {"sessions": 0}


async def test_imported_release_expires_and_is_restored(tmp_path, transport):
    versions = ("1.0.0-rc.1", "1.0.0-rc.2", "1.0.0")
    releases = [{"package_name": "core", "version": each} for each in versions]
    files = {f"packages/core-{each}.tar.gz": package("core", each) for each in versions}
    files["users.json"] = b'[{"username": "nils", "email": "nils@example.org"}]'
    files["owners.json"] = b"[]"
    files |= {"manifest.json": b"{}", "releases.json": json.dumps(releases).encode()}
    archive = phoenix_backup(tmp_path / "backup.tar", files)
    async with commands.operated(tmp_path, transport) as node:
        await node.hub.user("mara")
        counts = (await succeed(node, f"import phoenix {archive} --user mara"))["counts"]
        assert (counts["users imported"], counts["release imported"]) == (1, 3)
        assert (
            "no organization missing"
            in (await node("package", "move", "hexpm/core", "missing")).err
        )
        node.hub.clock.ahead = timedelta(days=100)
        await succeed(node, "retention set hexpm/core --keep 1 --keep-days 1")
        await succeed(node, "retention run hexpm/core")
        assert (await succeed(node, "retention list"))["restorable"]
        await succeed(node, "retention restore hexpm/core 1.0.0-rc.1")
        assert (await node.hub.nobody.get("/tarballs/core-1.0.0-rc.1.tar")).status == 200


async def test_backups_and_cached_files_are_listed(tmp_path, transport):
    settings = {
        "upstream_enabled": "true",
        "offline": "true",
        "upstream_repo_url": "http://127.0.0.1:1",
    }
    async with commands.operated(
        tmp_path, transport, hexhub_backup_dir=str(tmp_path / "backups"), **settings
    ) as node:
        name = (await succeed(node, "backup run"))["name"]
        assert name in (await node("backup", "list")).out
        assert await succeed(node, "mirror list") == []


@pytest.mark.release
async def test_backup_bucket_is_claimed(tmp_path, transport, s3_server):
    bucket = await buckets.make_bucket(s3_server, prefix="hub")
    async with buckets.faulty(s3_server) as (endpoint, _):
        settings = {
            "hexhub_backup_dir": f"s3://{bucket.name}/hub",
            "hexhub_backup_s3_endpoint": endpoint,
            "hexhub_backup_s3_access_key_id": bucket.access_key_id,
            "hexhub_backup_s3_secret_access_key": bucket.secret_access_key,
        }
        async with commands.operated(tmp_path, transport, **settings) as node:
            assert (await succeed(node, "backup claim --yes"))["claimed"]
            assert (await succeed(node, "backup list"))["problem"] is None
