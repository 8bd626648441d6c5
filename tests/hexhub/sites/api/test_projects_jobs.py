"""A CI job sends the lock file of its project without a stored secret."""

from __future__ import annotations

from tests.hexhub.sites.api.ci_jobs import ci

__all__ = ["ci"]
LOCK = "/api/orgs/acme/projects/{}/lock"
NAMED = "/api/repos/acme/packages/project:Shop/publishers"


async def test_a_job_sends_its_lock_file(hub, mara, ci):
    body = {"issuer": "ci", "claims": {"repository": "acme/shop"}}
    created = await mara.post(NAMED, body)
    assert created.status == 201, created.body
    job = await ci.key(repository="acme/shop", repository_id="75")
    assert (await job.put(LOCK.format("shop"), data=b"%{}")).status == 200
    assert (await job.put(LOCK.format("blog"), data=b"%{}")).status == 401
    assert (await job.get("/api/orgs/acme/members")).status == 401
    path = f"/api/repos/acme/packages/project:shop/publishers/{created.value['id']}"
    assert (await mara.delete(path)).status == 204
    assert (await job.put(LOCK.format("shop"), data=b"%{}")).status == 401
