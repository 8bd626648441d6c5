"""Hub-wide changes: settings, the mirror, sources and maintenance."""

import asyncio
import re
from hashlib import sha256
from unittest.mock import patch

from msgspec.structs import replace

from cluster import Transaction
from hexhub import schema
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.dependencies import build_downloads
from hexhub.formats.network import outbound_url
from hexhub.formats.repository import transfer_batch
from tests.hexhub import grants
from tests.hexhub.mirror.sources.nif_packages import LINUX, RELEASES, nif_package
from tests.hexhub.packages import package
from tests.hexhub.permission_matrix.hidden_content import LOCK, VERSION
from tests.hexhub.permission_matrix.probe import named
from tests.hexhub.permission_matrix.steps.accounts import account, follow_link
from tests.support.aged_hub import advisory
from tests.support.origins import Origin
from tests.support.polling import eventually
from tests.support.source_registry import Registry

ADMIN = "/api/admin"
AT = "2025-01-01T00:00:00Z"


async def finish_jobs(probe):
    await eventually(
        lambda: all(job.ended_at for job in probe.rows(schema.Job)), "the jobs have ended"
    )


async def read_static_routes(probe):
    home = await probe.hub.nobody.get("/packages", accept="text/html")
    short = await probe.json("POST", "/api/short_url", {"url": f"{probe.hub.hub.url}/packages"})
    await probe.get(short["url"].removeprefix(probe.hub.hub.url))
    for url in (
        re.findall(r'"(/assets/[^"]+)', home.body.decode())[0],
        "/help/start",
        "/dev/dashboard",
        "/dev/dashboard/home",
    ):
        await probe.get(url)


async def call_routes_that_always_refuse(probe):
    (by,) = named(probe.world.callers, ["key of boss"])
    await probe.get("/no/such/page", status=404)
    await probe.post("/git/acme/sec/git-receive-pack", by=by, status=403)
    for path in ("/mcp", "/mcp/oauth"):
        await probe.get(path, by=by, status=405)
        await probe.delete(path, by=by, status=405)


async def call_tools(probe):
    call = {"name": "package", "arguments": {"package": "acme/sec"}}
    for path in ("/mcp", "/mcp/oauth"):
        await probe.post(path, {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call})


async def change_settings(probe):
    notice, network = {"text": "Maintenance", "level": "warn"}, {"network": "192.0.2.0/24"}
    await probe.put(f"{ADMIN}/notice", notice)
    await probe.delete(f"{ADMIN}/notice")
    await probe.post("/admin/announcement", notice)
    await probe.post("/admin/announcement/clear")
    await probe.post(f"{ADMIN}/networks", network | {"rule": "blocked"})
    await probe.post(f"{ADMIN}/networks/forget", network)
    await probe.put(f"{ADMIN}/configuration", b"organizations: {}")
    await probe.put(f"{ADMIN}/setup", {"files": [{}]})
    mail = replace(probe.rows(schema.Mail)[-1], due=None, error="550 no such user")
    await probe.hub.hub.store.transact(Transaction.put, mail)
    await probe.post(
        "/admin/outgoing-email/again", {"moment": mail.moment, "to": mail.to, "n": mail.n}
    )


async def change_rules(probe):
    rule = {"kind": "deny", "pattern": "sec", "repository": "acme"}
    removal = {"id": (await probe.json("POST", f"{ADMIN}/rules", rule))["id"], "repository": "acme"}
    await probe.post(
        f"{ADMIN}/rules/judge", {"name": "sec", "version": VERSION, "repository": "acme"}
    )
    await probe.post(f"{ADMIN}/rules/lock", LOCK)
    await probe.post(f"{ADMIN}/rules/remove", removal)
    await probe.post("/admin/rules/new", rule)
    await probe.post("/admin/rules/remove", removal)
    await probe.post(f"{ADMIN}/advisories", {"advisories": [advisory("NEW-1", "jason")]})
    allowed = {"repository": "acme", "name": "sec", "wins": "own"}
    await probe.post(f"{ADMIN}/names/allowed", allowed)
    await probe.delete(f"{ADMIN}/names/allowed/acme/sec")
    await probe.post(f"{ADMIN}/names/reserved", {"pattern": "acme_*"})
    await probe.delete(f"{ADMIN}/names/reserved/acme_*")
    for action in ("allow", "disallow", "reserve", "release"):
        await probe.post(f"/admin/names/{action}", allowed | {"pattern": "acme_*"})


async def change_mirror(probe):
    tarball, files = "tarballs/plug-1.0.0.tar", probe.world.upstream.files
    lists = {"/installs/hex-1.x.csv": b"", "/builds/elixir/builds.txt": b"v1.18.0 0123abc\n"}
    files.update(lists)
    for path in lists:
        await probe.get(path)
        await probe.get(f"/repo{path}")
    await probe.post(f"{ADMIN}/mirror/settings", {"name": "connections", "value": "8"})
    await probe.post(f"{ADMIN}/mirror/pause", {"resume": True})
    await probe.post(f"{ADMIN}/mirror/complete", {"enabled": True})
    await probe.post(f"{ADMIN}/mirror/lists", None)
    complete = probe.hub.hub.upstreams.mirror("hexpm").complete
    await complete.update_coverage()
    await complete.fill()
    await complete.update_coverage()
    await probe.get(f"{ADMIN}/mirror/transfer/files")
    key_lists = await probe.json("GET", f"{ADMIN}/mirror/key-lists")
    await probe.post(f"{ADMIN}/mirror/key-lists", key_lists)
    for base in ("repos", "upstreams"):
        for name in ("intermediate", "signing"):
            await probe.get(f"/{base}/vendor/keys/{name}", status=404)  # a vendor has no chain
    for action, body in {
        "elixir-docs": None,
        "fetch": {"name": "plug", "version": "1.0.0"},
        "resolve": {"name": "plug"},
        "refresh": {"path": "packages/plug"},
        "verify": {"path": tarball},
        "evict": {"path": tarball},
        f"bring?path={tarball}&at={AT}": files[f"/{tarball}"],
        "removed": {"name": "plug", "version": "0.9.0", "at": AT},
        "facts": {"facts": [{"package": "plug", "version": "0.9.0"}]},
        "advisories": {"advisories": [advisory("EXPORTED-1", "jason")]},
        "transfer": {"id": "a1", "name": "mirror.tar", "created_at": AT, "batches": 1},
        "transfer/batch?id=a1&number=0": transfer_batch.encode([]),
        "transfer/manifest": {"id": "a1", "exceptions": [tarball], "base_repeats": []},
        "transfer/read": {"paths": [tarball], "lists_at": AT},
    }.items():
        await probe.post(f"{ADMIN}/mirror/{action}", body)
    await probe.post("/admin/cached-packages/plug/forget", {"version": "1.0.0"})
    for action, fields in {"refresh": {"all": "on"}, "evict": {"names": "plug"}}.items():
        await probe.post(f"/admin/cached-packages/{action}", fields)
        await finish_jobs(probe)
    await probe.post("/admin/upstream", {"wait": "60000"})
    await probe.post("/admin/upstream/test")


async def change_vendors(probe):
    vendor = Registry("second")
    vendor.add(package("paid"))
    with vendor.build().serve() as url:
        given = {"name": "second", "url": url, "org": "acme", "fingerprint": vendor.fingerprint}
        await probe.post(f"{ADMIN}/upstreams", given)
        await probe.put(f"{ADMIN}/upstreams/second", {"key": "license"})
        await probe.delete(f"{ADMIN}/upstreams/second")
        for action in ("", "/second", "/second/test", "/second/remove"):
            await probe.post(f"/admin/vendors{action}", given)


async def change_sources(probe):
    with Origin(probe.hub.folder / "origin").serve() as origin:
        commit, url = origin.repository("acme/lib").commit({"a": b""}), f"{origin.url}/acme"
        await probe.post(f"{ADMIN}/sources", {"url": url})
        await probe.post(f"{ADMIN}/sources/fetch", {"url": f"{url}/lib.git", "commit": commit})
        await probe.put("/sources/-/gitconfig", LOCK)
        await probe.post(f"/sources/{origin.host}/acme/lib/git-upload-pack", b"0000")
        file, checksum = f"url={url}/tool&kind=file", sha256(b"tool").hexdigest()
        await probe.post(f"{ADMIN}/sources/import?{file}&at={AT}&sha256={checksum}", b"tool")
        await probe.get(f"{ADMIN}/sources/bytes?{file}")
        await probe.get(f"/sources/{origin.host}/acme/tool")
        with patch.object(
            build_downloads, "tool_url", return_value=outbound_url.parse(f"{url}/tool")
        ):
            await probe.get("/sources/-/platforms/linux-x64/tools/esbuild/0.25.4")
        origin.files[f"{RELEASES}/{LINUX}"] = LINUX.encode()
        await probe.world.boss("POST", "/api/repos/acme/publish", data=nif_package(f"{url}/fast"))
        await probe.get(f"/sources/-/nifs/acme:fast/1.0.0/{LINUX}")
        await probe.post(f"{ADMIN}/sources/evict", {"url": f"{url}/tool"})
        for path in (
            "/admin/sources/evict",
            f"{ADMIN}/sources/remove",
            "/admin/sources",
            "/admin/sources/remove",
        ):
            await probe.post(path, {"url": url})


async def run_jobs(probe):
    for path in ("/admin", ADMIN):
        id = await probe.hub.hub.jobs.begin(
            OPERATOR, "release.scan", "acme/zzmembername", lambda _: asyncio.Event().wait()
        )
        await probe.get(f"{path}/jobs/{id}")
        await probe.post(f"{path}/jobs/{id}/stop")
        await finish_jobs(probe)
        await probe.post(f"{path}/secrets/scan")
        await finish_jobs(probe)
    await probe.get(f"/admin/jobs/{id}/live")
    await probe.get(f"{ADMIN}/jobs/{id}/result")


async def export_packages(probe):
    path = f"{ADMIN}/package-export"
    query = f"export={(await probe.json('POST', path))['export']}&repository=acme"
    await probe.post(f"{path}/lock", LOCK)
    release, *_ = (await probe.json("GET", f"{path}/releases?{query}&package=sec"))["releases"]
    version, checksum = release["version"], release["tarball"]
    await probe.get(f"{path}/object?{query}&package=sec&version={version}&checksum={checksum}")
    await probe.post(f"{path}/entry?{query}", {"package": "sec", "versions": [version]})
    facts = await probe.json("POST", f"{path}/facts?{query}", {"packages": ["sec"]})
    body = {"package": "sec", "facts": facts["packages"]["sec"]}
    await probe.post(f"{ADMIN}/import/facts?repository=acme", body)
    lists = await probe.json("POST", f"{path}/lists?{query}", {"packages": {"sec": version}})
    await probe.post(
        f"{ADMIN}/import/advisories?repository=acme", {"advisories": lists["advisories"]}
    )


async def maintain(probe):
    for path in (
        "backups/claim",
        "backups",
        "backup",
        "storage/claim",
        "storage/sweep",
        "storage/verify",
        "tables/check",
        "compact",
        "secret/repair",
        "cluster/snapshot",
        "cluster/drain",
        "cluster/undrain",
    ):
        await probe.post(f"{ADMIN}/{path}")
    await probe.get(f"{ADMIN}/backups")
    file = {"file": (await probe.hub.hub.backups.entries())[0].name}
    for path in (
        "backups/verify",
        "backups/download",
        "backups/new",
        "checks",
        "storage/test",
        "storage/count",
    ):
        await probe.post(f"/admin/{path}", file)
        await finish_jobs(probe)
    fingerprint = (await probe.setup("GET", "/public-key"))["fingerprint"]
    await probe.post(f"{ADMIN}/signing-keys/rotate", {"replaces": fingerprint})


async def refuse_node_operations(probe):
    """These need more nodes, a bucket or a restart. tests/aged_hub pairs refusal and control."""
    member, target = (
        f"cluster/members/{probe.hub.hub.node.settings.name}",
        {"target": f"first@{probe.hub.url.removeprefix('http://')}"},
    )
    for path in (
        f"{member}/demote",
        f"{member}/promote",
        f"{member}/remove",
        "cluster/transfer",
        "cluster/leave",
        "cluster/init",
        "tables/rebuild",
        "config/reload",
        "storage/migration/finish",
        "storage/migration/cancel",
    ):
        await probe.refuse("POST", f"{ADMIN}/{path}")
    await probe.refuse("POST", f"{ADMIN}/storage/migration/start", {"to": "s3"})
    await probe.refuse("POST", f"{ADMIN}/secret/rotate", {"secret": "fedcba9876543210" * 4})
    await probe.refuse("GET", f"{ADMIN}/secret/sample")
    await probe.refuse("POST", f"{ADMIN}/cluster/join", target)
    await probe.refuse("POST", "/api/cluster/join", target)
    await probe.refuse("POST", "/api/cluster/leave")


async def use_test_mode(probe):
    (by,) = named(probe.world.callers, ["key of stranger"])
    code = (await grants.device(probe.hub))["user_code"]
    with patch.object(type(probe.hub.hub), "test_mode", property(lambda _: True)):
        await probe.post("/api/user", {"username": "fixture", "email": "fixture@example.com"})
        await probe.post("/api/key", {"username": "stranger", "name": "fixture"})
        await probe.post("/api/repo", {"name": "fixtures"}, by=by)
        await probe.post("/api/oauth_client", {"client_id": "00000000-0000-4000-8000-000000000000"})
        await probe.post("/api/oauth_token", {"username": "stranger"})
        await probe.get("/api/oauth_device_pending")
        await probe.post("/api/oauth_device_authorize", {"username": "stranger", "user_code": code})


async def create_first_administrator(probe):
    hub, (operator,) = probe.hub.hub, probe.rows(schema.User, "operator")
    await hub.store.transact(Transaction.put, replace(operator, admin=False))
    await follow_link(probe, f"/first-run?token={hub.first_run_token}", account("successor"))
    await hub.store.transact(Transaction.put, operator)


STEPS = (
    read_static_routes,
    call_routes_that_always_refuse,
    call_tools,
    change_settings,
    change_rules,
    change_mirror,
    change_vendors,
    change_sources,
    run_jobs,
    export_packages,
    maintain,
    refuse_node_operations,
    use_test_mode,
    create_first_administrator,
)
