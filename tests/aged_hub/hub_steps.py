"""Hub-wide changes: configuration, rules, advisories, the mirror and jobs."""

from __future__ import annotations

import asyncio
import json
from datetime import timedelta

from msgspec.structs import replace

from hexhub import schema as s
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations.cached_files import with_path
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.repository import transfer_batch
from tests.aged_hub.nodes import eventually
from tests.aged_hub.site import Site
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package
from tests.support import aged_hub as aged
from tests.support.aged_hub import ADMIN, LARGE_ORG
from tests.support.origins import Origin
from tests.support.source_registry import Registry

CONFIGURED = "configured"
MIRRORED = aged.DEPENDENCIES[0]


async def apply_configuration(site: Site) -> None:
    """Add every member to a second organization by email address, and prune a quarter."""
    members = {f"{aged.member(n)}@example.org": "read" for n in range(site.size.members)}
    await site.operator("POST", "/orgs", {"name": CONFIGURED, "admin": ADMIN})
    before, file = site.count(s.Membership, CONFIGURED), site.node.folder / "hub.yaml"
    file.write_text(json.dumps({"organizations": {CONFIGURED: {"members": members}}}))
    await site.command("apply", "--file", str(file))
    assert site.count(s.Membership, CONFIGURED) == before + len(members)
    key = {"name": "configuration", "user": ADMIN, "permissions": [{"domain": "hub"}]}
    secret = (await site.operator("POST", "/keys", key))["secret"]
    retained = dict(list(members.items())[len(members) // 4 :])
    pruned = json.dumps({"organizations": {CONFIGURED: {"members": retained}}}).encode()
    await site.api("PUT", "/admin/configuration?prune=true", pruned, key=secret)
    assert site.count(s.Membership, CONFIGURED) == before + len(retained)


async def import_advisories(site: Site) -> None:
    before, file = site.count(s.Advisory), site.node.folder / "advisories.json"
    entries = [aged.advisory(f"NEXT-{n}", f"library_{n}") for n in range(site.size.advisories)]
    file.write_text(json.dumps(entries))
    await site.command("advisory", "import", str(file))
    assert site.count(s.Advisory) == before + len(entries)


async def change_rules(site: Site) -> None:
    """A rule makes the leader recheck every project."""
    rule = {"kind": "deny", "pattern": aged.OLD_PACKAGE, "repository": LARGE_ORG}
    id = (await site.operator("POST", "/rules", rule))["id"]
    release = {"name": aged.OLD_PACKAGE, "version": site.newest, "repository": LARGE_ORG}
    assert (await site.operator("POST", "/rules/judge", release, writes=False))["refused"]
    lock = f'[{{<<"a">>,{{pkg,<<"{aged.OLD_PACKAGE}">>,<<"{site.newest}">>}},0}}].'.encode()
    assert await site.operator("POST", "/rules/lock", lock, writes=False)
    await site.operator("POST", "/rules/remove", {"id": id, "repository": LARGE_ORG})
    await site.form("/admin/rules/new", rule)
    await site.form("/admin/rules/remove", {"id": id, "repository": LARGE_ORG})


async def change_names(site: Site) -> None:
    allowed = {"repository": LARGE_ORG, "name": aged.OLD_PACKAGE, "wins": "own"}
    await site.operator("POST", "/names/allowed", allowed)
    await site.operator("DELETE", f"/names/allowed/{LARGE_ORG}/{aged.OLD_PACKAGE}")
    await site.operator("POST", "/names/reserved", {"pattern": "service_*"})
    await site.operator("DELETE", "/names/reserved/service_*")
    for action in ("allow", "disallow", "reserve", "release"):
        await site.form(f"/admin/names/{action}", allowed | {"pattern": "service_*"})


async def change_small_settings(site: Site) -> None:
    notice = {"text": "Maintenance on Sunday", "level": "warn"}
    await site.operator("PUT", "/notice", notice)
    await site.operator("DELETE", "/notice")
    await site.form("/admin/announcement", notice)
    await site.form("/admin/announcement/clear")
    await site.operator("POST", "/networks", {"network": "192.0.2.0/24", "rule": "blocked"})
    await site.operator("POST", "/networks/forget", {"network": "192.0.2.0/24"})
    await site.api("POST", "/short_url", {"url": f"{site.node.hub.url}/packages"})


async def retry_email(site: Site) -> None:
    mailbox, address = site.services.mailbox, f"{aged.member(1)}@example.org"
    await site.node.run_tasks()
    mailbox.refuse = "550 no such user"
    try:
        await site.api("POST", f"/users/{aged.member(1)}/reset", key=None)
        await eventually(
            lambda: any(row.error and row.to == address for row in site.rows(s.Mail)),
            "the email has failed",
        )
    finally:
        mailbox.refuse = None
    row = next(row for row in site.rows(s.Mail) if row.error and row.to == address)
    await site.form("/admin/outgoing-email/again", {"moment": row.moment, "to": row.to, "n": row.n})


async def stop_jobs(site: Site) -> None:
    async def begin() -> str:
        return await site.node.hub.jobs.begin(
            OPERATOR, "release.scan", "all releases", lambda _: asyncio.Event().wait()
        )

    await site.operator("POST", f"/jobs/{await begin()}/stop")
    await site.finish_jobs()
    await site.form(f"/admin/jobs/{await begin()}/stop")
    await site.finish_jobs()


async def use_assistant_routes(site: Site) -> None:
    """They only read, although their methods are POST and DELETE."""
    admin = Person(site.hub, None, aged.secret_of(ADMIN))
    for path in ("/mcp", "/mcp/oauth"):
        message = {"jsonrpc": "2.0", "id": 1, "method": "tools/list"}
        await site.checked(admin.post(path, message), writes=False)
        await site.checked(admin.delete(path), writes=False, status=405)
    client = {"redirect_uris": ["http://localhost/callback"]}
    await site.checked(site.hub.nobody.post("/oauth/register", client), writes=False)


async def change_mirror(site: Site) -> None:
    """The mirror writes its index in the background, so each step waits for the rows."""
    tarball = f"tarballs/{MIRRORED}-1.4.0.tar"

    async def wait_for_rows(count: int) -> None:
        await eventually(
            lambda: site.count(s.CachedFile, tarball) == count, f"{count} file is cached"
        )

    async def fetch() -> None:
        release = {"name": MIRRORED, "version": "1.4.0"}
        await site.operator("POST", "/mirror/fetch", release, writes=False)
        await wait_for_rows(1)

    await site.operator("POST", "/mirror/lists", writes=False)
    await site.operator("POST", "/mirror/elixir-docs", writes=False)
    await fetch()
    await site.operator("POST", "/mirror/resolve", {"name": MIRRORED}, writes=False)
    await site.operator("POST", "/mirror/refresh", {"path": f"packages/{MIRRORED}"}, writes=False)
    await site.operator("POST", "/mirror/verify", {"path": tarball}, writes=False)
    await site.operator("POST", "/mirror/evict", {"path": tarball}, writes=False)
    await wait_for_rows(0)
    data = (await site.services.upstream.nobody.get(f"/{tarball}")).body
    at = f"{site.node.clock.now():%Y-%m-%dT%H:%M:%SZ}"
    await site.operator("POST", f"/mirror/bring?path={tarball}&at={at}", data, writes=False)
    await wait_for_rows(1)
    await site.form(f"/admin/cached-packages/{MIRRORED}/forget", {"version": "1.4.0"})
    await wait_for_rows(0)
    await fetch()
    await site.form("/admin/cached-packages/refresh", {"all": "on"})
    await site.finish_jobs()
    evict = "/admin/cached-packages/evict"
    question = await site.form(evict, {"all": "on"}, status=422, writes=False)
    await site.form(evict, question.form(evict).fields)
    await site.finish_jobs()
    await wait_for_rows(0)
    removal = {"name": MIRRORED, "version": "1.3.0", "at": at}
    await site.operator("POST", "/mirror/removed", removal, writes=False)
    assert site.count(s.UpstreamRemoval)
    facts = {"package": MIRRORED, "version": "1.3.0", "flags": [{"id": "GHSA-1", "seen_at": at}]}
    await site.operator("POST", "/mirror/facts", {"facts": [facts]}, writes=False)
    assert site.count(s.ReleaseFacts)
    lists = {"key_lists": {"intermediate": "", "signing": ""}}  # this upstream has a single key
    await site.operator("POST", "/mirror/key-lists", lists, writes=False)
    exported = {"advisories": [aged.advisory("EXPORTED-1", "jason", fixed="2.0.0")]}
    await site.operator("POST", "/mirror/advisories", exported)
    transfer = {"id": "a1", "name": "mirror.tar", "created_at": at, "batches": 1}
    await site.operator("POST", "/mirror/transfer", transfer)
    await site.operator("POST", "/mirror/transfer/batch?id=a1&number=0", transfer_batch.encode([]))
    manifest = {"id": "a1", "exceptions": [tarball], "base_repeats": [], "is_intact": True}
    await site.operator("POST", "/mirror/transfer/manifest", manifest)
    await site.operator(
        "POST", "/mirror/transfer/read", {"paths": [tarball], "lists_at": at}, writes=False
    )
    for enabled in (True, False):
        await site.operator("POST", "/mirror/complete", {"enabled": enabled})
    for command in ("set connections 8", "unset connections", "pause", "resume"):
        await site.command("mirror", *command.split())
    await site.form("/admin/upstream", {"wait": "2000"})
    await site.form("/admin/upstream/test", writes=False)


async def change_upstreams(site: Site) -> None:
    """Removing an upstream deletes as many cache rows as a large package has releases."""
    vendor = Registry("vendor")
    vendor.add(package("paid"))
    with vendor.build().serve() as url:
        given = {"name": "vendor", "url": url, "org": LARGE_ORG, "fingerprint": vendor.fingerprint}
        await site.operator("POST", "/upstreams", given)
        await site.operator("PUT", "/upstreams/vendor", {"key": "license"})
        mirror = site.node.hub.upstreams.mirror("vendor")
        row = (await mirror.tarball("paid", "1.0.0")).row
        for number in range(site.size.releases):
            mirror.index.put(with_path(row, f"tarballs/paid-2.0.{number}.tar"))
        assert await mirror.index.flush()
        await site.operator("DELETE", "/upstreams/vendor")
        assert not any(row.path.startswith("~") for row in site.rows(s.CachedFile))
        await site.form("/admin/vendors", given)
        await site.form("/admin/vendors/vendor", {"url": url, "org": LARGE_ORG, "token": "license"})
        await site.form("/admin/vendors/vendor/test", writes=False)
        await site.form("/admin/vendors/vendor/remove")


async def change_sources(site: Site) -> None:
    """An eviction deletes as many files as a large package has releases."""
    with Origin(site.node.folder / "origin").serve() as origin:
        commit, url = origin.repository("acme/lib").commit({"a": b""}), f"{origin.url}/acme"
        await site.operator("POST", "/sources", {"url": url})
        await site.operator("POST", "/sources/fetch", {"url": f"{url}/lib.git", "commit": commit})
        lock = f'%{{"lib": {{:git, "{url}/lib", "{commit}", []}}}}'.encode()
        await site.checked(site.hub.nobody.put("/sources/-/gitconfig", data=lock))
        fetch = site.hub.nobody.post(
            f"/sources/{origin.host}/acme/lib/git-upload-pack", data=b"0000"
        )
        await site.checked(fetch, writes=False)
        query = f"url={url}/tool&kind=file&at=2026-01-01T00:00:00Z&sha256={sha256(b'tool').hex()}"
        await site.operator("POST", f"/sources/import?{query}", b"tool")
        (row,) = site.rows(s.SourceFile)
        for start in range(0, site.size.releases, 200):
            rows = [replace(row, location=f"{row.location}/{start + n}") for n in range(200)]
            await site.node.hub.store.transact(lambda tx, rows: list(map(tx.put, rows)), rows)
        await site.operator("POST", "/sources/evict", {"url": f"{url}/tool"})
        await site.form("/admin/sources/evict", {"url": url})
        assert site.count(s.SourceFile) == site.count(s.SourceRepository) == 0
        await site.operator("POST", "/sources/remove", {"url": url})
        await site.form("/admin/sources", {"url": url})
        await site.form("/admin/sources/remove", {"url": url})


async def let_history_expire(site: Site) -> None:
    """After months, the background tasks delete tokens, keys, deliveries and expired releases."""
    site.node.clock.ahead += timedelta(days=200)
    await site.node.run_tasks()
    assert not site.count(s.Token)
    assert not [key for key in site.rows(s.Key) if key.provenance]


STEPS = (
    change_rules,
    change_names,
    change_small_settings,
    retry_email,
    stop_jobs,
    use_assistant_routes,
    change_mirror,
    change_upstreams,
    change_sources,
)
