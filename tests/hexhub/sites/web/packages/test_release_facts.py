"""Pages, badges, emails and events describe the release that they name."""

import pytest
from msgspec.structs import replace

from hexhub.domain.core import events
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.schema import AuditRecord, Mail, Package, Release
from hexhub.services.mail import text
from tests.hexhub.packages import package
from tests.hexhub.sites.api.approvers import approver, require_approvals

LICENSES = {"1.0.0": "BUSL-1.1", "1.0.1": "ISC", "1.2.0": "MIT", "2.0.0": "AGPL-3.0-only"}


async def publish(person, version):
    pages = {"Home": f"https://example.org/of-{version}"}
    body = package(
        "core", version, description=f"About {version}", licenses=[LICENSES[version]], pages=pages
    )
    assert (await person.publish(body)).status == 201


async def described(person, path):
    """The versions whose description, link or license appears at a path."""
    response = await person.get(path, Accept="*/*" if "/api/" in path else "text/html")
    assert response.status == 200
    body = response.body.decode()
    return [
        {version for version in LICENSES if f"About {version}" in body},
        {version for version in LICENSES if f"/of-{version}" in body},
        {version for version, name in LICENSES.items() if name in body},
    ]


def store_as_0_10(tx, version):
    """That release stored the last upload's description, but only on the package."""
    release, row = tx.get(Release, "hexpm", "core", version), tx.get(Package, "hexpm", "core")
    tx.put(replace(row, meta=replace(release.meta, licenses=row.meta.licenses)))
    tx.put(replace(release, meta=None))


def rows(hub, table):
    with hub.hub.store.view() as view:
        return list(view.scan(table))


def last_email(hub, template):
    mail = [each for each in rows(hub, Mail) if each.template == template][-1]
    return text.render_email(template, mail.values, hub.url)


@pytest.mark.parametrize("is_old", [False, True])
@pytest.mark.parametrize("is_removal", [False, True])
async def test_each_release_has_its_own_metadata_and_a_deleted_one_leaves_none(
    hub, mara, is_old, is_removal
):
    for version in ("1.0.0", "1.2.0", "2.0.0"):
        await publish(mara, version)
        if is_old:
            await hub.hub.store.transact(store_as_0_10, version)
    assert await described(mara, "/packages/core/1.0.0") == [{"1.0.0"}] * 3

    if is_removal:
        arguments = OPERATOR, "hexpm", "core", "2.0.0", "leak", hub.hub.now()
        await hub.hub.jobs.operations.run(removals.remove_release, *arguments)
    else:
        assert (await mara.delete("/api/packages/core/releases/2.0.0")).status == 204

    for path in ("/packages/core", "/api/packages/core"):
        assert await described(mara, path) == [{"1.2.0"}] * 3
    assert await described(mara, "/packages/core/1.0.0") == [{"1.0.0"}] * 3


async def test_a_backport_describes_the_package_only_once_it_is_the_highest_version(mara):
    for version in ("1.0.0", "2.0.0", "1.0.1"):
        await publish(mara, version)
    assert await described(mara, "/api/packages/core") == [{"2.0.0"}] * 3
    assert await described(mara, "/packages/core/1.0.1") == [{"1.0.1"}] * 3
    await mara.delete("/api/packages/core/releases/2.0.0")
    assert await described(mara, "/api/packages/core") == [{"1.0.1"}] * 3


async def test_a_higher_prerelease_does_not_freeze_the_description(mara):
    await mara.publish(package("core", "2.0.0-rc.1", description="The next one"))
    await publish(mara, "1.2.0")
    assert (await mara.get("/api/packages/core")).value["meta"]["description"] == "About 1.2.0"
    await mara.delete("/api/packages/core/releases/1.2.0")
    assert (await mara.get("/api/packages/core")).value["meta"]["description"] == "The next one"


async def test_a_reverted_backport_of_an_earlier_hexhub_leaves_no_metadata(hub, mara):
    for version in ("2.0.0", "1.0.1"):
        await publish(mara, version)
        await hub.hub.store.transact(store_as_0_10, version)
    await mara.delete("/api/packages/core/releases/1.0.1")
    assert await described(mara, "/api/packages/core") == [{"2.0.0"}] * 3


async def test_a_mirrored_release_shows_the_license_in_its_tarball(pair):
    for version in ("1.0.0", "1.2.0"):
        await publish(pair.author, version)
    page = (await pair.hub.nobody.get("/packages/core/1.0.0")).body.decode()
    assert "Other releases may differ" in page
    assert (await pair.mara.get("/tarballs/core-1.0.0.tar")).status == 200
    assert (await described(pair.mara, "/packages/core/1.0.0"))[2] == {"1.0.0"}


async def test_a_replacement_is_dated_on_the_page_in_the_email_and_in_the_event(hub, mara):
    async def upload(content):
        await mara.publish(package("core", text=content), replace=True)
        record = [each for each in rows(hub, AuditRecord) if each.action == "release.publish"][-1]
        page = (await mara.get("/packages/core", Accept="text/html")).body.decode()
        return page, last_email(hub, "release_published"), record.params

    for _ in range(2):  # the same tarball replaces nothing
        page, email, params = await upload("first")
        assert "Replaced" not in page
        assert email.subject.endswith("v1.0.0 published")
        assert params["release"]["replaced_at"] is None

    hub.clock.advance(600)
    page, email, params = await upload("second")
    (moment,) = [each.replaced_at for each in rows(hub, Release)]
    assert f"{moment:%H:%M}" in page.partition("Replaced")[2][:200]
    assert (
        "replaced "
        in (await mara.get("/packages/core?show=versions", Accept="text/html")).body.decode()
    )
    assert email.subject.endswith("v1.0.0 replaced")
    assert f"at {moment:%Y-%m-%d %H:%M} UTC" in email.text
    assert params["release"]["replaced_at"] == events.format_timestamp(moment)
    assert events.summarize("mara", "release.publish", params).endswith("1.0.0 as a replacement")


async def test_an_approved_replacement_is_dated_in_its_email(hub, mara):
    olaf = await approver(hub, "olaf")
    await hub.organization("acme", mara, olaf="admin")
    await require_approvals(hub, 1)
    for content in ("first", "second"):
        await mara.publish(package("core", text=content), repository="acme", replace=True)
        hub.clock.advance(60)
        assert (await olaf("/api/repos/acme/packages/core/releases/1.0.0")).status == 200
        email = last_email(hub, "release_approved").text
        assert ("replaced the earlier tarball" in email) == (content == "second")
