"""A project's Git dependency is ready for an outage once the hub has its commit."""

from hexhub.services.security_checks.projects_checks import ProjectChecks
from tests.support.locks import mix_lock

PROJECTS = "/api/orgs/acme/projects"


async def test_a_git_dependency_needs_its_locked_commit(world):
    hub, repository = world.hub.hub, world.origin.repository("acme/lib")
    checks = ProjectChecks(hub.node, lambda: hub.lock_check, hub.clock)
    hub.store.subscribe(checks.changed)
    mara = await world.hub.user("mara")
    await world.hub.organization("acme", mara)

    async def reasons():
        await checks.check_changed()
        missing = (await mara.get(f"{PROJECTS}/shop")).value["missing"]
        assert (await mara.get(PROJECTS)).value[0]["ready_for_outage"] == (not missing)
        return [each["reason"] for each in missing]

    for content in (b"first", b"second"):
        commit = repository.commit({"a": content})
        lock = mix_lock({}, f'"lib": {{:git, "{world.origin.url}/acme/lib.git", "{commit}", []}}')
        assert (await mara.put(f"{PROJECTS}/shop/lock", data=lock)).status == 200
        assert await reasons() == ["not_cached"]
        await world.checkout("acme/lib.git", commit)
        assert await reasons() == []
