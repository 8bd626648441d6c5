"""Plants a marker in every kind of content that some callers must not see.

A marker is `zz`, its audience and its kind, such as `zzmemberreadme`. It is one lowercase word, so
that escaping, highlighting and indexing leave it intact. No request of the leak test contains one.
"""

import json
import re
import zlib
from contextlib import suppress

from tests.hexhub.packages import Requirement, package
from tests.ports import free_port
from tests.support.locks import mix_lock
from tests.support.packages import docs_archive, tarball

MARKER = re.compile(rb"zz(?:hosted|member|writer|nobody)[a-z]+")
COMPRESSED = re.compile(rb"\x1f\x8b\x08|\x78[\x01\x5e\x9c\xda]")
VERSION = "1.2.0"
LOCK = mix_lock({"pub": VERSION, "acme/sec": VERSION, "plug": "1.0.0"})
OF_PACKAGES = (
    "description link readme changelog source docs image notebook index retirement advisory name"
)
WEBHOOK_PATH = "zznobodywebhook"
"""A webhook's path can be a secret, so not even its creator sees it again."""
PLANTED = {
    *(f"zz{audience}{kind}" for audience in ("hosted", "member") for kind in OF_PACKAGES.split()),
    *("zzmemberpolicy", "zzmemberkey", "zzmemberlock", "zzmemberacceptance", "zzmembervendor"),
    *("zzwriterstaged", WEBHOOK_PATH, "zzmemberinvitation"),
}


def markers_in(data, depth=2):
    """Also search the gzip and zlib streams of archives, registry files and Git packs."""
    found = {each.decode() for each in MARKER.findall(data)}
    for start in COMPRESSED.finditer(data) if depth else ():
        with suppress(zlib.error):
            inflated = zlib.decompressobj(32 + zlib.MAX_WBITS).decompress(data[start.start() :])
            found |= markers_in(inflated, depth - 1)
    return {marker for marker in PLANTED if any(each.startswith(marker) for each in found)}


def may_know(caller, mode, marker):
    if marker.startswith("zzhosted"):
        return mode == "true" or (caller.alive and not caller.nobody)
    role = "write" if "zzwriter" in marker else "read"
    return marker != WEBHOOK_PATH and caller.alive and caller.is_at_least(role)


async def _succeed(request):
    response = await request
    assert response.status < 300, response
    return json.loads(response.body or b"null")


async def _plant_package(world, repository, name, mark):
    api = f"/api/repos/{repository}"
    release = f"{api}/packages/{name}/releases/{VERSION}"
    job = next(each for each in world.callers if each.name == f"job of {name}")  # for provenance
    files = {
        "README.md": f"{mark}readme".encode(),
        "CHANGELOG.md": f"## {VERSION}\n\n{mark}changelog".encode(),
        "lib/a.ex": f"# {mark}source".encode(),
    }
    about = {
        "description": f"quokka {mark}description",
        "pages": {f"{mark}link": "https://example.org"},
    }
    await _succeed(
        world.site.send_request(
            "POST", f"{api}/publish", job.headers, data=tarball(name, VERSION, files, **about)
        )
    )
    item = {"type": "module", "title": "Quokka", "doc": f"quokka {mark}index", "ref": "index.html"}
    pages = {
        "index.html": f"<h1>{mark}docs</h1>".encode(),
        "images/flow.svg": f"<svg>{mark}image</svg>".encode(),
        "tour.livemd": f"# {mark}notebook".encode(),
        "dist/search_data-1A2B3C4D.js": f"searchData={json.dumps({'items': [item]})}".encode(),
    }
    await _succeed(world.boss("POST", f"{release}/docs", data=docs_archive(pages)))
    retirement = {"reason": "security", "message": f"{mark}retirement"}
    await _succeed(world.boss("POST", f"{release}/retire", retirement))
    needs = {each: Requirement("~> 1.0", repository="hexpm") for each in ("pub", "plug")}
    dependent = package(f"{mark}name", description="quokka", requirements=needs)
    await _succeed(world.boss("POST", f"{api}/publish", data=dependent))
    await _succeed(world.boss("PUT", f"{api}/packages/{mark}name/owners/boss", {}))
    await world.boss("GET", f"/repos/{repository}/tarballs/{mark}name-1.0.0.tar")
    await world.hub.hub.download_history.flush()
    full_name = f"{repository}/{name}".removeprefix("hexpm/")
    advisory = {
        "id": f"ACME-{name}",
        "modified": "2025-01-01T00:00:00Z",
        "summary": f"{mark}advisory",
        "affected": [{"package": {"ecosystem": "Hex", "name": full_name}, "versions": [VERSION]}],
    }
    await world.site.operator("POST", "/advisories", advisories=[advisory])


async def plant(world, vendor_url):
    """Add the content to the matrix's hub. Returns the value of `{id}` by route prefix."""
    operator, acme = world.site.operator, "/api/orgs/acme"
    await _plant_package(world, "hexpm", "pub", "zzhosted")
    await _plant_package(world, "acme", "sec", "zzmember")
    await operator("PUT", "/upstreams/vendor", url=vendor_url)
    await operator("PUT", "/orgs/acme/policies/strict", description="zzmemberpolicy")
    await operator("POST", "/orgs/acme/invitations", email="zzmemberinvitation@example.org")
    acceptance = {"reason": "zzmemberacceptance", "expires_on": str(world.hub.clock.now().date())}
    await operator("PUT", "/accepted-advisories/acme/CVE-1", **acceptance)
    await world.key("acme", "api:read", name="zzmemberkey")
    lock = mix_lock({"pub": VERSION, "acme/sec": VERSION, "acme/zzmemberlock": "1.0.0"})
    await _succeed(world.boss("PUT", f"{acme}/projects/x/lock", data=lock))
    await operator("POST", "/orgs", name="other", admin="stranger")
    await operator("PATCH", "/repos/acme/packages/sec/publishing", approvals=1)
    staged = package("sec", "2.0.0", "zzwriterstaged")
    await _succeed(world.boss("POST", "/api/repos/acme/publish", data=staged))
    url = f"http://127.0.0.1:{free_port()}/{WEBHOOK_PATH}"
    hook = await _succeed(world.boss("POST", f"{acme}/hooks", {"url": url}))
    await world.hub.hub.search.docs.wait_until_indexed()
    return {
        "/admin/webhooks": (await operator("POST", "/hooks", url=url))["id"],
        "": hook["id"],
    }
