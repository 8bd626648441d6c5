"""Changes to the public and the private package, which both contain markers."""

from datetime import timedelta
from hashlib import sha256

from hexhub import schema
from hexhub.services.retention import retention
from tests.hexhub import grants
from tests.hexhub.packages import docs, package
from tests.hexhub.permission_matrix.callers import PASSWORD, Caller
from tests.hexhub.permission_matrix.hidden_content import VERSION
from tests.hexhub.permission_matrix.routes import of_role

PACKAGES = (("hexpm", "pub", "/api"), ("acme", "sec", "/api/repos/acme"))
MANAGE, ADMIN = "/manage/acme/sec", "/api/admin/repos/acme/packages/sec"
RETIREMENT = {"reason": "deprecated", "message": "Upgrade"}
POLICY = {"keep": 1, "keep_days": 1, "only": "prerelease"}
REASON = {"reason": "A mistake"}


async def review(probe):
    """Approving requires a second factor, which boss does not have."""
    world = probe.world
    await probe.hub.user("judge", password=PASSWORD)
    await probe.setup("POST", "/orgs/acme/members", name="judge", role="admin")
    await world.boss("PUT", "/api/packages/pub/owners/judge", {})
    key, browser = await world.key("judge", "api"), await world.sign_in("judge")
    factor = await grants.second_factor(probe.hub, "judge")

    async def stage(api, name, version):
        tarball = package(name, version, "zzwriterstaged")
        await world.boss("POST", f"{api}/publish", data=tarball)
        return REASON | {"checksum": sha256(tarball).hexdigest()}

    def judge():
        headers = {"Authorization": key, "x-hex-otp": grants.code(probe.hub, factor)}
        return Caller("judge", headers, "judge")

    for _, name, api in PACKAGES:
        await probe.patch(f"{api}/packages/{name}/publishing", {"approvals": 1}, by=judge())
        await stage(api, name, "0.1.0")
        releases = f"{api}/packages/{name}/releases"
        await probe.get(f"{releases}/0.1.0/staged")
        await probe.post(f"{releases}/0.1.0/reject", REASON, by=judge())
        await probe.get(f"{releases}/0.1.0/staged")
        tarball = package(name, "0.2.0")
        await world.boss("POST", f"{api}/publish", data=tarball)
        await probe.post(
            f"{api}/packages/{name}/releases/0.2.0/approve",
            {"checksum": sha256(tarball).hexdigest()},
            by=judge(),
        )
        await world.boss("POST", f"{releases}/0.2.0/docs", data=docs("zzwriterstaged"))
        await probe.get(f"{releases}/0.2.0/docs/staged")
        await world.boss("DELETE", f"{releases}/0.2.0/docs")
    await probe.post("/api/admin/staged/acme/sec/0.3.0/reject", await stage(api, "sec", "0.3.0"))
    staged = await stage(api, "sec", "0.4.0")
    await probe.post(
        "/staged/acme/sec/0.4.0", staged | {"act": "reject"}, by=browser, who=of_role("write")
    )
    await probe.post(f"{MANAGE}/approvals", {"approvals": "1"})
    await probe.patch(f"{ADMIN}/publishing", {"approvals": 0})
    await probe.setup("PATCH", "/repos/hexpm/packages/pub/publishing", approvals=0)


async def publish(probe):
    for _, name, api in PACKAGES:
        release = f"{api}/packages/{name}/releases/0.6.0"
        await probe.post(f"{api}/publish", package(name, "0.5.0"))
        await probe.post(f"{api}/packages/{name}/releases", package(name, "0.6.0"))
        await probe.post(f"{release}/docs", docs())
        await probe.post(f"{release}/retire", RETIREMENT)
        for part in ("/docs", "/retire", ""):
            await probe.delete(release + part)
    await probe.post(f"{MANAGE}/retire", RETIREMENT | {"version": "1.0.0"})
    await probe.post(f"{MANAGE}/unretire", {"version": "1.0.0"})
    await probe.post(f"{MANAGE}/block", {"release": "1.0.0"})
    await probe.post(f"{MANAGE}/unblock", {"id": "deny sec == 1.0.0"})
    await probe.post(f"{MANAGE}/secret-scan", {"secret_scan_ignore": "test/**"})
    await probe.post("/follow/acme/sec", {"kind": "feed"})
    await probe.post("/git/acme/sec/git-upload-pack", b"0000")


async def change_owners(probe):
    for _, name, api in PACKAGES:
        await probe.put(f"{api}/packages/{name}/owners/writer", {"level": "maintainer"})
        await probe.delete(f"{api}/packages/{name}/owners/writer")
    await probe.post(f"{MANAGE}/owner", {"who": "writer", "level": "full"})
    await probe.post(f"{MANAGE}/disown", {"who": "writer"})
    await probe.post(
        "/api/admin/import/owner?repository=acme", {"package": "sec", "username": "writer"}
    )
    await probe.put(f"{ADMIN}/owners/writer", {})
    await probe.post("/admin/packages/acme/sec/owner", {"who": "writer"})
    await probe.delete(f"{ADMIN}/owners/writer")


async def change_publishers(probe):
    added = {"issuer": "ci", "claims": {"repository": "acme/other"}}
    for path in (
        *(f"{api}/packages/{name}/publishers" for _, name, api in PACKAGES),
        "/api/admin/publishers/acme/sec",
    ):
        await probe.delete(f"{path}/{(await probe.json('POST', path, added))['id']}")
    typed = {"issuer": "ci", "sources": "acme/other"}
    await probe.post(f"{MANAGE}/publisher", typed)
    newest = max(probe.rows(schema.Publisher, "acme", "sec"), key=lambda row: row.created_at)
    await probe.post(f"/api/admin/publishers/acme/sec/{newest.id}/reassign", {})
    await probe.delete(f"/api/admin/publishers/acme/sec/{newest.id}/grants/acme")
    await probe.post(f"{MANAGE}/unpublisher", {"id": newest.id})
    await probe.post("/orgs/acme/publishers", typed | {"package": "sec"})
    await probe.post(f"{MANAGE}/trusted-only", {"only": "yes"})
    await probe.post("/api/admin/publishers/acme/sec/only", {"only": False})


async def import_release(probe):
    path, release = "/api/admin/import", {"package": "sec", "version": "0.9.0"}
    tarball = package("sec", "0.9.0")
    await probe.post(f"{path}/release?repository=acme&user=boss", tarball)
    await probe.post(f"{path}/docs?repository=acme&package=sec&version=0.9.0", docs())
    await probe.post(f"{path}/retirement?repository=acme", release | RETIREMENT)
    await probe.post(f"{path}/retirement/remove?repository=acme", release)
    repair = {"outer": sha256(tarball).hexdigest(), "dependencies": "acme/other"}
    await probe.post(f"{path}/dependencies?repository=acme", release | repair)
    await probe.post(f"{path}/owner/remove", {"package": "pub", "username": "writer"})


async def expire_releases(probe):
    hub, admin = probe.hub.hub, "/api/admin/retention/acme"
    for repository, name, api in PACKAGES:
        for number in range(5):
            await probe.world.boss(
                "POST", f"{api}/publish", data=package(name, f"0.0.1-rc.{number}")
            )
        await probe.put(f"{api}/packages/{name}/retention", POLICY)
        (policy,) = probe.rows(schema.Retention, repository)
        await retention.apply(hub.jobs.operations, policy, hub.now() + timedelta(days=100))
        await probe.post(f"{api}/packages/{name}/releases/0.0.1-rc.0/restore")
        await probe.delete(f"{api}/packages/{name}/retention")
    await probe.post(f"{admin}/restore?package=sec", {"version": "0.0.1-rc.1"})
    await probe.post(f"{MANAGE}/restore", {"version": "0.0.1-rc.2"})
    await probe.post("/orgs/acme/publishing/restore", {"package": "sec", "version": "0.0.1-rc.3"})
    for path in ("/api/orgs/acme/retention", admin):
        await probe.put(path, POLICY)
        await probe.delete(path)
    for path in ("/orgs/acme/publishing", MANAGE):
        await probe.post(f"{path}/retention", POLICY | {"act": "save"})
    await probe.post(f"{admin}/run")


async def remove_content(probe):
    """This step deletes markers, so it must run after the others."""
    for _, name, api in PACKAGES:
        await probe.post(f"{api}/packages/{name}/retire", RETIREMENT)
    await probe.post(
        "/admin/packages/acme/sec/remove", REASON | {"confirm": "sec", "version": "1.0.0"}
    )
    await probe.post(f"{ADMIN}/releases/{VERSION}/remove", REASON)
    await probe.post("/api/admin/repos/hexpm/packages/pub/remove", REASON)
    await probe.setup("POST", "/staged/acme/sec/2.0.0/reject", **REASON)
    await probe.post(f"{ADMIN}/move", {"to": "other"})
    await probe.delete("/api/orgs/acme/keys")
    await probe.post("/api/admin/orgs/other/remove", REASON)


STEPS = (review, publish, change_owners, change_publishers, import_release, expire_releases)
