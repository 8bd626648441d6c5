"""Changes to the large organization: keys, policies, webhooks, projects and trusted publishing."""

from __future__ import annotations

from datetime import timedelta

from aiohttp import FormData

from hexhub import schema as s
from tests.aged_hub.site import OLD, ORG, Site
from tests.support import aged_hub as aged
from tests.support.aged_hub import ADMIN, CI_ISSUER, LARGE_ORG

FETCH = [{"domain": "repository", "resource": LARGE_ORG}]


async def change_organizations(site: Site) -> None:
    await site.form("/orgs", {"name": "first"})
    await site.form("/admin/organizations", {"name": "second", "admin": ADMIN})
    await site.operator("POST", "/orgs", {"name": "third", "admin": ADMIN})
    await site.api("POST", ORG, {"seats": 10 * site.size.members})
    await site.operator("PUT", "/public-packages/single", {"allowed": True})
    await site.operator("PUT", "/public-packages", {"allowed": False})
    await site.form("/admin/repositories/public-packages", {"choice": "allow"})
    await site.operator("PUT", f"/quotas/{LARGE_ORG}", {"bytes": 10**12, "packages": 10**4})
    await site.operator("DELETE", f"/quotas/{LARGE_ORG}")
    await site.form("/admin/repositories/quota", {"repository": LARGE_ORG, "packages": "20000"})
    await site.operator("DELETE", f"/quotas/{LARGE_ORG}")


async def change_organization_keys(site: Site) -> None:
    """The organization also owns the expired keys of all CI jobs."""
    await aged.History(site.node.hub).add_keys(f"org:{LARGE_ORG}", site.size.keys)
    await site.form(f"{ORG}/keys", {"key": "first", "may": "write", "days": "30"})
    for may in ("yes", ""):
        await site.form(f"{ORG}/keys/administration", {"key": "first", "may": may})
    await site.form(f"{ORG}/keys/revoke", {"key": "first"})
    for name, path in (("second", f"{ORG}/keys/second"), ("third", f"{ORG}/keys")):
        key = (await site.api("POST", f"{ORG}/keys", {"name": name, "permissions": FETCH}))[
            "secret"
        ]
        await aged.History(site.node.hub).add_tokens(key, site.size.tokens)
        assert await site.can_fetch(key)
        await site.api("DELETE", path)
        assert not await site.can_fetch(key)


async def change_policies(site: Site) -> None:
    for send in (site.api, site.operator):
        await send("PUT", f"{ORG}/policies/strict", {"visibility": "private"})
        await send("DELETE", f"{ORG}/policies/strict")
    await site.form(f"{ORG}/policies", {"policy": "strict", "visibility": "private"})
    await site.form(f"{ORG}/policies/delete", {"policy": "strict"})


async def change_own_rules(site: Site) -> None:
    await site.api("POST", f"{ORG}/rules", {"pattern": "*", "requirement": "0.0.1"})
    await site.api("DELETE", f"{ORG}/rules/deny%20*%200.0.1")


async def change_webhooks(site: Site) -> None:
    """The existing webhook has a backlog of undelivered events."""
    (hook,) = site.rows(s.Hook, LARGE_ORG)
    failed = [row.id for row in site.rows(s.Delivery, LARGE_ORG, hook.id) if row.status == 503]
    assert len(failed) == site.size.undelivered_events
    path, of_operator = f"{ORG}/hooks/{hook.id}", f"/hooks/{hook.id}"
    await site.api("POST", f"{path}/test")
    await site.api("POST", f"{path}/deliveries/{failed[0]}/redeliver")
    await site.api("PATCH", path, {"events": ["release.*"], "new_secret": True})
    await site.operator("POST", f"{of_operator}/test")
    await site.operator("POST", f"{of_operator}/deliveries/{failed[1]}/redeliver")
    await site.operator("POST", f"{of_operator}/secret")
    for active in (False, True):
        await site.operator("POST", f"{of_operator}/active", {"active": active})
    for act in ("test", "again", "secret", "off", "on"):
        await site.form(f"{ORG}/webhooks/{hook.id}", {"act": act, "delivery": failed[2]})
    await site.api("DELETE", path)

    async def with_backlog(owner: str) -> str:
        (added,) = site.rows(s.Hook, owner)
        await aged.History(site.node.hub).add_backlog(added, site.size.undelivered_events // 4)
        return added.id

    new = {"url": site.services.receiver.url}
    await site.api("POST", f"{ORG}/hooks", new)
    await site.operator("DELETE", f"/hooks/{await with_backlog(LARGE_ORG)}")
    await site.form(f"{ORG}/webhooks", new)
    await site.form(f"{ORG}/webhooks/{await with_backlog(LARGE_ORG)}", {"act": "remove"})
    await site.form("/admin/webhooks", new)
    await site.form(f"/admin/webhooks/{await with_backlog('')}", {"act": "remove"})
    await site.operator("POST", f"/hooks?org={LARGE_ORG}", new | {"events": ["package.*"]})


async def change_projects(site: Site) -> None:
    first, second = (f"{ORG}/projects/{aged.service(number)}" for number in range(2))
    lock = aged.lock_file(aged.version(0))
    await site.api("PUT", f"{first}/lock", lock)
    await site.api("POST", f"/check?project={LARGE_ORG}", lock, writes=False)
    browser = await site.admin()
    form = FormData({"csrf": await site.csrf(browser), "project": aged.service(1)})
    form.add_field("lock", lock, filename="mix.lock")
    body, cookies = form(), "; ".join(map("=".join, browser.cookies.items()))
    headers = {"Cookie": cookies, "Content-Type": body.content_type, "Accept": "text/html"}
    data = await body.as_bytes()
    await site.checked(site.hub.nobody.post(f"{ORG}/projects", data=data, headers=headers))
    await site.api("DELETE", first)
    await site.form(second, {"act": "remove"})


async def accept_advisories(site: Site) -> None:
    """A new advisory affects every project."""
    advisory = aged.advisory("NEW-1", OLD, fixed="2.0.0")
    await site.operator("POST", "/advisories", {"advisories": [advisory]})
    await site.node.run_tasks()
    assert all(row.known for row in site.rows(s.ProjectFindings))
    until = (site.node.clock.now() + timedelta(days=30)).date().isoformat()
    terms, project = {"reason": "Not reachable", "expires_on": until}, f"{ORG}/projects/service_2"
    for send, path in (
        (site.api, f"{ORG}/accepted-advisories/NEW-1"),
        (site.api, f"{project}/accepted-advisories/NEW-1"),
        (site.operator, f"/accepted-advisories/{LARGE_ORG}/NEW-1"),
    ):
        await send("PUT", path, terms)
        await send("DELETE", path)
    await site.form(project, terms | {"act": "accept", "advisory": "NEW-1"})


async def run_ci_job(site: Site, name: str, run: int) -> str:
    """Exchange a CI job's token for a key."""
    audience = (await site.hub.nobody.get("/api/trusted-publishing/audience")).value["audience"]
    jwt = site.services.ci.sign(audience, jti=str(run), **aged.job_claims(name, run))
    return (await site.api("POST", "/trusted-publishing/token", {"jwt": jwt}, key=None))["token"]


async def change_publishers(site: Site) -> None:
    """Each service's publisher has issued the keys of many jobs."""
    key = await run_ci_job(site, aged.service(0), 1)
    await site.api("DELETE", "/trusted-publishing/token", key=key)
    await site.operator("POST", f"/issuers/{CI_ISSUER}/test", writes=False)
    logins = f"/issuers/{CI_ISSUER}/logins"
    await site.operator("POST", logins, {"login": ADMIN, "username": ADMIN})
    await site.operator("DELETE", f"{logins}/{ADMIN}")
    names = [aged.service(number) for number in range(1, 5)]
    ids = [site.rows(s.Publisher, LARGE_ORG, name)[0].id for name in names]
    keys = [await run_ci_job(site, name, 2 + run) for run, name in enumerate(names)]
    added = {"issuer": CI_ISSUER, "claims": {"repository": "acme/other"}}
    typed = {"issuer": CI_ISSUER, "sources": "acme/other"}
    path = f"/repos/{LARGE_ORG}/packages/{names[0]}/publishers"
    await site.api("DELETE", f"{path}/{ids[0]}")
    await site.api("POST", path, added)
    path = f"/publishers/{LARGE_ORG}/{names[1]}"
    await site.operator("DELETE", f"{path}/{ids[1]}")
    await site.operator("POST", path, added)
    await site.operator("POST", f"{path}/only", {"only": True})
    path = f"/manage/{LARGE_ORG}/{names[2]}"
    await site.form(f"{path}/unpublisher", {"id": ids[2]})
    await site.form(f"{path}/publisher", typed)
    await site.form(f"{path}/trusted-only", {"only": "yes"})
    await site.form(f"{ORG}/publishers", {"act": "remove", "package": names[3], "id": ids[3]})
    await site.form(f"{ORG}/publishers", typed | {"package": names[3]})
    assert not any([await site.can_fetch(key) for key in keys])


async def change_publisher_grants(site: Site) -> None:
    name = aged.service(0)
    key = await run_ci_job(site, name, 8)
    path = f"/publishers/{LARGE_ORG}/{name}/{site.rows(s.Publisher, LARGE_ORG, name)[0].id}"
    await site.operator("DELETE", f"{path}/grants/{LARGE_ORG}")
    assert not await site.can_fetch(key)
    await site.operator("POST", f"{path}/reassign", {"repositories": [LARGE_ORG]})
    assert await site.can_fetch(await run_ci_job(site, name, 9))


async def remove_issuer(site: Site) -> None:
    key = await run_ci_job(site, aged.service(0), 10)
    removed = await site.operator("DELETE", f"/issuers/{CI_ISSUER}")
    assert removed["publishers"] == site.size.publishers
    assert not await site.can_fetch(key)
    issuer = {"name": CI_ISSUER, "url": site.services.ci.url, "kind": "github"}
    await site.operator("POST", "/issuers", issuer)


STEPS = (
    change_organizations,
    change_organization_keys,
    change_policies,
    change_own_rules,
    change_webhooks,
    change_projects,
    accept_advisories,
    change_publishers,
    change_publisher_grants,
    remove_issuer,
)
