"""Moves and removals. Each removal needs its own copy of the hub."""

from __future__ import annotations

from hexhub import schema as s
from tests.aged_hub.site import Site
from tests.support import aged_hub as aged
from tests.support.aged_hub import EMPTY_ORG, LARGE_ORG, OLD_PACKAGE, POPULAR_PACKAGE

PACKAGES = (OLD_PACKAGE, POPULAR_PACKAGE)
REASON = "Published by mistake"


def _counts(site: Site, repository: str, name: str = "") -> tuple[int, ...]:
    tables = (s.Package, s.Release, s.Downloads, s.SecretScan)
    return tuple(site.count(table, repository, *filter(None, [name])) for table in tables)


async def move_and_remove(site: Site) -> None:
    for name in PACKAGES:
        before = _counts(site, LARGE_ORG, name)
        await site.command("package", "move", f"{LARGE_ORG}/{name}", EMPTY_ORG)
        await site.finish_jobs()
        assert _counts(site, EMPTY_ORG, name) == before
        assert not any(_counts(site, LARGE_ORG, name))
        for version in ([aged.version(0)], []):
            remove = ("package", "remove", f"{EMPTY_ORG}/{name}", *version)
            await site.command(*remove, "--reason", REASON, "--yes")
        await site.finish_jobs()
        assert not any(_counts(site, EMPTY_ORG, name))


async def remove_in_browser(site: Site) -> None:
    for name in PACKAGES:
        path, fields = f"/admin/packages/{LARGE_ORG}/{name}/remove", {"reason": REASON}
        await site.form(path, fields | {"confirm": name, "version": aged.version(0)})
        await site.form(path, fields | {"confirm": name})
        await site.finish_jobs()
        assert not any(_counts(site, LARGE_ORG, name))


async def delete_organization(site: Site) -> None:
    await aged.History(site.node.hub).add_keys(f"org:{LARGE_ORG}", site.size.keys)
    await site.command("org", "delete", LARGE_ORG, "--reason", REASON, "--yes")
    await site.finish_jobs()
    assert not any(_counts(site, LARGE_ORG))
    for table in (s.Organization, s.Membership, s.Publisher, s.ProjectLock, s.Hook):
        assert not site.count(table, LARGE_ORG), table
