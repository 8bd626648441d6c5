"""Changes to the organization: members, keys, policies, webhooks and projects."""

from tests.hexhub.permission_matrix.hidden_content import LOCK
from tests.hexhub.permission_matrix.routes import KEY
from tests.support.receiver import receiver

PAGE, API, ADMIN = "/orgs/acme", "/api/orgs/acme", "/api/admin/orgs/acme"


async def change_settings(probe):
    for number, path in enumerate(("/orgs", "/admin/organizations", "/api/admin/orgs")):
        await probe.post(path, {"name": f"team{number}", "admin": "boss"})
    await probe.post(API, {"seats": 100})
    for allowed in (True, False):
        await probe.put("/api/admin/public-packages/oak", {"allowed": allowed})
    await probe.put("/api/admin/public-packages", {"allowed": False})
    await probe.post("/admin/repositories/public-packages", {"choice": "allow"})
    await probe.put("/api/admin/quotas/acme", {"packages": 100})
    await probe.post(
        "/admin/repositories/quota", {"repository": "acme", "edit": "acme", "packages": "200"}
    )
    await probe.delete("/api/admin/quotas/acme")
    for path in (API, ADMIN):
        await probe.patch(f"{path}/publishing", {"secret_scan": "warn"})
        await probe.put(f"{path}/policies/second", {"visibility": "private"})
        await probe.delete(f"{path}/policies/second")
    await probe.post(f"{PAGE}/publishing", {"secret_scan": "off", "approvals": "0"})
    await probe.post(f"{PAGE}/policies", {"policy": "second", "visibility": "private"})
    await probe.post(f"{PAGE}/policies/delete", {"policy": "second"})
    await probe.post(f"{API}/rules", {"pattern": "sec", "requirement": "9.0.0"})
    await probe.delete(f"{API}/rules/deny%20sec%209.0.0")


async def change_members(probe):
    await probe.hub.user("intern")
    invited = {"email": "invited@example.org", "role": "read"}
    for path in (API, ADMIN):
        await probe.post(f"{path}/members", {"name": "intern", "role": "read"})
        await probe.post(f"{path}/members/intern", {"role": "write"})
        await probe.delete(f"{path}/members/intern")
        await probe.post(f"{path}/invitations", invited)
        await probe.delete(f"{path}/invitations/{invited['email']}")
    await probe.post(f"{PAGE}/members", {"who": "intern", "role": "read"})
    await probe.post(f"{PAGE}/members/intern", {"role": "write"})
    await probe.post("/admin/organizations/acme/members", {"who": "intern", "role": "read"})
    await probe.post(f"{PAGE}/invitations", invited)


async def change_keys(probe):
    await probe.post(f"{API}/keys", KEY | {"name": "first"})
    await probe.delete(f"{API}/keys/first")
    await probe.post(f"{PAGE}/keys", {"key": "second", "may": "write", "days": "30"})
    await probe.post(f"{PAGE}/keys/administration", {"key": "second", "may": "yes"})
    await probe.post(f"{PAGE}/keys/revoke", {"key": "second"})


async def change_webhooks(probe):
    planted = probe.world.ids[""]
    await probe.patch(f"{API}/hooks/{planted}", {"events": ["release.*"]})
    await probe.post(f"/api/admin/hooks/{planted}/secret")
    await probe.post(f"/api/admin/hooks/{planted}/active", {"active": True})
    await probe.post(f"{PAGE}/webhooks/{planted}", {"act": "secret"})
    await probe.post(f"/admin/webhooks/{probe.world.ids['/admin/webhooks']}", {"act": "secret"})
    async with receiver() as target:
        for path in (f"{API}/hooks", "/api/admin/hooks"):
            hook = f"{path}/{(await probe.json('POST', path, {'url': target.url}))['id']}"
            delivery = await probe.json("POST", f"{hook}/test")
            await probe.post(f"{hook}/deliveries/{delivery['id']}/redeliver")
            await probe.delete(hook)
        for path in (PAGE, "/admin"):
            await probe.post(f"{path}/webhooks", {"url": target.url})


async def change_projects(probe):
    terms = {"reason": "Not reachable", "expires_on": str(probe.hub.clock.now().date())}
    for path in (
        f"{API}/accepted-advisories",
        f"{API}/projects/x/accepted-advisories",
        "/api/admin/accepted-advisories/acme",
    ):
        await probe.put(f"{path}/CVE-2", terms)
        await probe.delete(f"{path}/CVE-2")
    accepted = terms | {"act": "accept", "advisory": "ACME-sec", "scope": "organization"}
    await probe.post(f"{PAGE}/projects/x", accepted)
    await probe.post(f"{PAGE}/projects", accepted | {"act": "revoke"})
    await probe.put(f"{API}/projects/second/lock", LOCK)
    await probe.delete(f"{API}/projects/second")
    await probe.post("/api/check", LOCK)


STEPS = (change_settings, change_members, change_keys, change_webhooks, change_projects)
