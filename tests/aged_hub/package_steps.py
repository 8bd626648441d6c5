"""Changes to the old package and its releases that leave the package in place."""

from __future__ import annotations

import hashlib

from hexhub import schema as s
from tests.aged_hub.site import OLD, ORG, Site
from tests.hexhub import grants
from tests.hexhub.hubs import Person
from tests.support import aged_hub as aged
from tests.support.aged_hub import BUSY, LARGE_ORG, OLD_PACKAGE, POPULAR_PACKAGE
from tests.support.locks import mix_lock

REPOSITORY = f"/repos/{LARGE_ORG}"
PACKAGE = f"{REPOSITORY}/packages/{OLD_PACKAGE}"
MANAGE = f"/manage/{OLD}"
RETIREMENT = {"reason": "deprecated", "message": "Use the next major version"}
POLICY = {"keep": 20, "keep_days": 90, "only": "all"}


async def publish(site: Site) -> None:
    await site.api("POST", f"{REPOSITORY}/publish", aged.package(OLD_PACKAGE, "2.0.0"))
    await site.api("POST", f"{PACKAGE}/releases", aged.package(OLD_PACKAGE, "2.0.1"))
    await site.api("POST", f"{PACKAGE}/releases/2.0.1/docs", aged.docs_archive("2.0.1"))
    await site.api("DELETE", f"{PACKAGE}/releases/{aged.version(1)}/docs")
    await site.api("DELETE", f"{PACKAGE}/releases/2.0.1")
    await site.api("PATCH", f"{ORG}/publishing", {"immutable_releases": False})
    await site.api("DELETE", f"{REPOSITORY}/packages/{POPULAR_PACKAGE}/releases/{aged.version(1)}")


async def import_release(site: Site) -> None:
    where, release = f"?repository={LARGE_ORG}", {"package": OLD_PACKAGE, "version": "0.9.0"}
    tarball = aged.package(OLD_PACKAGE, "0.9.0")
    await site.operator("POST", f"/import/release{where}&user={aged.ADMIN}", tarball)
    path = f"/import/docs{where}&package={OLD_PACKAGE}&version=0.9.0"
    await site.operator("POST", path, aged.docs_archive("0.9.0"))
    await site.operator("POST", f"/import/retirement{where}", release | RETIREMENT)
    await site.operator("POST", f"/import/retirement/remove{where}", release)
    owner = {"package": OLD_PACKAGE, "username": aged.member(0)}
    await site.operator("POST", f"/import/owner{where}", owner)
    private = " ".join(f"{LARGE_ORG}/{name}" for name in aged.DEPENDENCIES)
    repair = release | {"outer": hashlib.sha256(tarball).hexdigest(), "dependencies": private}
    await site.operator("POST", f"/import/dependencies{where}", repair)
    tarball = aged.package("migrated", "1.0.0")
    await site.operator("POST", f"/import/release?user={aged.ADMIN}", tarball)
    await site.operator("POST", "/import/owner", owner | {"package": "migrated"})
    stand_in = {"package": "migrated", "username": aged.ADMIN}
    await site.operator("POST", "/import/owner/remove", stand_in)


async def export_packages(site: Site) -> None:
    started = await site.operator("POST", "/package-export", {"repository": LARGE_ORG})
    query = f"?repository={LARGE_ORG}&export={started['export']}"
    versions = [row.version for row in site.rows(s.Release, LARGE_ORG, OLD_PACKAGE)]
    for path, body in (
        ("lock", mix_lock({OLD: site.newest})),
        (f"entry{query}", {"package": OLD_PACKAGE, "versions": versions}),
        (f"lists{query}", {"packages": {OLD_PACKAGE: " ".join(versions)}}),
    ):
        assert await site.operator("POST", f"/package-export/{path}", body, writes=False)
    selection = {"packages": [OLD_PACKAGE]}
    facts = await site.operator("POST", f"/package-export/facts{query}", selection, writes=False)
    body = {"package": OLD_PACKAGE, "facts": facts["packages"][OLD_PACKAGE]}
    await site.operator("POST", f"/import/facts?repository={LARGE_ORG}", body)
    assert site.count(s.ImportedRelease) >= len(versions)
    exported = {"advisories": [aged.advisory("EXPORTED-2", OLD_PACKAGE, fixed="2.0.0")]}
    await site.operator("POST", f"/import/advisories?repository={LARGE_ORG}", exported)


async def change_owners(site: Site) -> None:
    await site.make_busy()
    await site.api("PUT", f"{PACKAGE}/owners/{BUSY}", {"level": "maintainer"})
    await site.api("DELETE", f"{PACKAGE}/owners/{BUSY}")
    await site.form(f"{MANAGE}/owner", {"who": BUSY, "level": "full"})
    await site.form(f"{MANAGE}/disown", {"who": BUSY})
    await site.api("PUT", f"{PACKAGE}/owners/{BUSY}", {})
    await site.operator("PUT", f"{PACKAGE}/owners/{BUSY}")
    await site.form(f"/admin/packages{MANAGE.removeprefix('/manage')}/owner", {"who": BUSY})
    await site.operator("DELETE", f"{PACKAGE}/owners/{BUSY}")


async def retire(site: Site) -> None:
    await site.api("POST", f"{PACKAGE}/releases/{site.newest}/retire", RETIREMENT)
    await site.api("DELETE", f"{PACKAGE}/releases/{site.newest}/retire")
    await site.form(f"{MANAGE}/retire", RETIREMENT | {"version": site.newest})
    await site.form(f"{MANAGE}/unretire", {"version": site.newest})
    await site.form(f"{MANAGE}/block", {"release": site.newest})
    await site.form(f"{MANAGE}/unblock", {"id": f"deny {OLD_PACKAGE} == {site.newest}"})
    await site.api("POST", f"{PACKAGE}/retire", RETIREMENT)
    assert all(row.retirement for row in site.rows(s.Release, LARGE_ORG, OLD_PACKAGE))


async def approve(site: Site) -> None:
    author = await site.add_user("author")
    reviewer = await site.add_user("reviewer", "admin")
    factor = await grants.second_factor(site.hub, "reviewer")
    await site.api("PATCH", f"{ORG}/publishing", {"secret_scan": "block"})
    await site.operator("PATCH", f"{ORG}/publishing", {"secret_scan": "warn"})
    await site.form(f"{ORG}/publishing", {"secret_scan": "off", "approvals": "0"})
    await site.form(f"{MANAGE}/secret-scan", {"secret_scan_ignore": "test/**"})
    await site.api("PATCH", f"{PACKAGE}/publishing", {"secret_scan_ignore": ["priv/**"]})
    await site.form(f"{MANAGE}/approvals", {"approvals": "1"})
    for number in range(6):
        tarball = aged.package(OLD_PACKAGE, f"3.0.{number}")
        await site.api("POST", f"{REPOSITORY}/publish", tarball, key=author)
    staged = site.rows(s.StagedRelease, LARGE_ORG, OLD_PACKAGE)
    for number, act in enumerate(("approve", "reject")):
        by_api, by_operator, by_form = (
            (row.version, {"checksum": row.release.outer_checksum.hex(), "reason": "Too early"})
            for row in staged[number::2]
        )
        path, code = f"{PACKAGE}/releases/{by_api[0]}/{act}", grants.code(site.hub, factor)
        await site.api("POST", path, by_api[1], key=reviewer, headers={"x-hex-otp": code})
        await site.operator("POST", f"/staged/{OLD}/{by_operator[0]}/{act}", by_operator[1])
        path = f"/staged/{OLD}/{by_form[0]}"
        shown = (await (await site.admin()).get(path)).form(path).fields
        await site.form(path, shown | by_form[1] | {"act": act})
    assert not site.count(s.StagedRelease)
    await site.operator("PATCH", f"{PACKAGE}/publishing", {"approvals": 0})


async def fetch_with_git(site: Site) -> None:
    """A clone counts a download of every release."""
    remote, admin = f"/git/{LARGE_ORG}/{POPULAR_PACKAGE}", aged.secret_of(aged.ADMIN)
    git = Person(site.hub, None, admin)
    refs = (await git.get(f"{remote}/info/refs?service=git-upload-pack")).body.splitlines()
    wants = {line[4:44] for line in refs if b" refs/tags/" in line}
    assert len(wants) >= site.size.downloaded_releases - 1
    data = b"".join(b"0032want %s\n" % each for each in wants) + b"00000009done\n"
    await site.checked(git.post(f"{remote}/git-upload-pack", data=data), writes=False)
    await site.checked(git.post(f"{remote}/git-receive-pack"), writes=False, status=403)


async def scan_for_secrets(site: Site) -> None:
    package = {"repository": LARGE_ORG, "package": POPULAR_PACKAGE}
    await site.operator("POST", "/secrets/scan", package)
    await site.finish_jobs()
    await site.form("/admin/secrets/scan")
    await site.finish_jobs()


async def expire_releases(site: Site) -> None:
    keep_all = POLICY | {"keep": 100_000}
    typed = {name: str(value) for name, value in keep_all.items()} | {"act": "save", "keep": "9999"}
    for path in (f"{ORG}/retention", f"{PACKAGE}/retention"):
        await site.api("PUT", path, POLICY | {"only": "prerelease"})
        await site.api("DELETE", path)
    for path in (f"{ORG}/publishing/retention", f"{MANAGE}/retention"):
        await site.form(path, typed | {"only": "prerelease", "keep": "20"})
        await site.form(path, {"act": "inherit"})
    await site.operator("PUT", f"/retention/{LARGE_ORG}", POLICY)
    await site.command("retention", "run", LARGE_ORG)
    expired = [row.version for row in site.rows(s.ExpiredRelease, LARGE_ORG, OLD_PACKAGE)]
    assert len(expired) > 0.8 * site.size.releases
    await site.operator("DELETE", f"/retention/{LARGE_ORG}")
    await site.api("POST", f"{PACKAGE}/releases/{expired[-1]}/restore")
    path = f"/retention/{LARGE_ORG}/restore?package={OLD_PACKAGE}"
    await site.operator("POST", path, {"version": expired[-2]})
    await site.form(f"{MANAGE}/restore", {"version": expired[-3]})
    await site.form(f"{ORG}/publishing/restore", {"package": OLD_PACKAGE, "version": expired[-4]})


STEPS = (
    publish,
    import_release,
    export_packages,
    change_owners,
    approve,
    fetch_with_git,
    scan_for_secrets,
    retire,
    expire_releases,
)
