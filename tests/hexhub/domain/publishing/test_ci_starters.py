"""The user who started a CI run cannot approve its release."""

import msgspec
import pytest

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.publishing import approvals
from hexhub.domain.trusted_publishing import ci_logins, issuers, publishers
from hexhub.schema import AuditRecord, StagedRelease, User
from tests.hexhub.browser import Browser
from tests.hexhub.governed import private_and_public
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.api.ci_jobs import Job, operate
from tests.support.issuer import issuing

PASSWORD = "correct horse battery"
pytestmark = [pytest.mark.extended, private_and_public]


@pytest.fixture
async def ci(hub, core):
    async with issuing() as issuer:
        olaf = await hub.user("olaf", password=PASSWORD)
        await hub.user("vera", password=PASSWORD)
        await hub.organization("acme", olaf, vera="admin")
        if core.is_public:
            await core.create(olaf, "0.1.0")
        await operate(hub, issuers.add, "ci", issuer.url, "gitlab")
        claims = {"project_path": "acme/core"}
        await operate(hub, publishers.add, core.repository, "core", "ci", claims, None, None, None)
        await require(hub, approvals=1)
        job = Job(hub, issuer)
        job.repository, job.page = core.repository, f"/staged/{core.repository}/core/1.0.0"
        yield job


async def require(hub, **rules):
    await operate(hub, publishing_rules.change, "acme", "", rules)


async def run(ci, **claims):
    return await ci.key(project_path="acme/core", ref_protected="true", **claims)


async def stage(ci, **claims):
    assert (
        await (await run(ci, **claims)).publish(package("core"), repository=ci.repository)
    ).status in (
        200,
        201,
    )


async def signed_in(hub, name):
    browser = Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return browser


async def approve(hub, ci, name):
    """Post the form even if the page does not offer it. Returns the status."""
    browser = await signed_in(hub, name)
    with hub.hub.store.view() as view:
        row = approvals.find(view, ci.repository, "core", "1.0.0")
    reviewed = {
        "checksum": row.release.outer_checksum.hex(),
        "docs_checksum": approvals.docs_checksum(row),
    }
    return (await browser.send(ci.page, ci.page, act="approve", **reviewed)).status


def approval_record(hub):
    with hub.hub.store.view() as view:
        return [row.params for row in view.scan(AuditRecord) if row.action == "release.approve"][-1]


async def rewrite(hub, table, *key, **fields):
    await hub.hub.store.transact(
        lambda tx: tx.put(msgspec.structs.replace(tx.get(table, *key), **fields))
    )


async def test_a_mapped_starter_is_shown_and_refused_after_the_mapping_is_removed(hub, ci):
    await operate(hub, ci_logins.put, "ci", "O-Lee", "olaf")
    await stage(ci, user_login="o-lee", user_id="7")
    await operate(hub, ci_logins.remove, "ci", "o-lee")
    page = await (await signed_in(hub, "vera")).get(ci.page)
    assert "<dt>CI run started by</dt> <dd> olaf " in " ".join(page.text.split())
    assert "not identified" not in page.text
    assert (await approve(hub, ci, "olaf"), await approve(hub, ci, "vera")) == (403, 303)
    record = approval_record(hub)
    assert record["ci_starters"] == [{"issuer": "ci", "login": "o-lee", "username": "olaf"}]
    assert record["independent"]


@pytest.mark.parametrize("claims", [{"user_login": "o-lee"}, {"user_email": "Olaf@example.org"}])
async def test_editing_the_profile_after_staging_does_not_help(hub, ci, claims):
    await rewrite(hub, User, "olaf", handles={"GitLab": "o-lee"})
    await stage(ci, **claims)
    await rewrite(hub, User, "olaf", handles={})
    assert (await approve(hub, ci, "olaf"), await approve(hub, ci, "vera")) == (403, 303)
    assert not approval_record(hub)["independent"], "users can edit these"


async def test_an_unidentified_starter_blocks_approval_where_a_mapping_is_required(hub, ci):
    await stage(ci, user_login="o-lee")
    page = await (await signed_in(hub, "vera")).get(ci.page)
    assert "not recorded as independent" in page.text
    assert "hexhub issuer map ci o-lee USERNAME" in page.text
    vera, form = await signed_in(hub, "vera"), "/orgs/acme/publishing"
    for value, status in (("true", 303), ("false", 422)):
        assert (
            await vera.send(form, form, approvals="1", require_ci_mapping=value)
        ).status == status
    assert await approve(hub, ci, "vera") == 403
    await operate(hub, ci_logins.put, "ci", "o-lee", "olaf")
    assert (await approve(hub, ci, "olaf"), await approve(hub, ci, "vera")) == (403, 303)
    assert approval_record(hub)["independent"]


async def test_an_organization_key_identifies_no_starter(hub, ci):
    key = await hub.key("acme", "api", organization=True)
    await key.publish(package("core"), repository=ci.repository)
    assert "not recorded as independent" in (await (await signed_in(hub, "vera")).get(ci.page)).text
    await require(hub, require_ci_mapping=True)
    assert await approve(hub, ci, "vera") == 403
    await require(hub, require_ci_mapping=False)
    assert await approve(hub, ci, "vera") == 303
    assert not approval_record(hub)["independent"]


async def test_a_later_mapping_discards_the_starters_approval(hub, ci):
    await require(hub, approvals=2)
    await stage(ci, user_login="o-lee")
    assert await approve(hub, ci, "olaf") == 303
    await operate(hub, ci_logins.put, "ci", "o-lee", "olaf")
    await approve(hub, ci, "vera")
    with hub.hub.store.view() as view:
        assert approvals.find(view, ci.repository, "core", "1.0.0").approvals == ("vera",)


async def test_the_mapping_follows_the_user_id_and_not_the_login(hub, ci):
    await require(hub, require_ci_mapping=True)
    await operate(hub, ci_logins.put, "ci", "o-lee", "olaf")
    await stage(ci, user_login="o-lee", user_id="7")
    await stage(ci, user_login="o-lee", user_id="8")
    assert await approve(hub, ci, "vera") == 403, "another user took the login"
    await stage(ci, user_login="renamed", user_id="7")
    assert (await approve(hub, ci, "olaf"), await approve(hub, ci, "vera")) == (403, 303)


async def test_the_starter_of_the_docs_run_cannot_approve_either(hub, ci):
    await operate(hub, ci_logins.put, "ci", "o-lee", "olaf")
    await stage(ci, user_login="bot")
    job = await run(ci, user_login="o-lee")
    await job.post(f"/api/repos/{ci.repository}/packages/core/releases/1.0.0/docs", data=docs())
    assert await approve(hub, ci, "olaf") == 403


async def test_a_row_that_an_older_member_rewrote_still_bars_the_starter(hub, ci):
    await operate(hub, ci_logins.put, "ci", "o-lee", "olaf")
    await stage(ci, user_login="o-lee")
    await operate(hub, ci_logins.remove, "ci", "o-lee")
    await rewrite(hub, StagedRelease, ci.repository, "core", "1.0.0", starters={})
    assert await approve(hub, ci, "olaf") == 403


async def test_a_key_created_for_a_colleague_cannot_approve_the_creators_release(hub, ci):
    mara = await hub.user("mara", admin=True, permissions=("admin",))
    await hub.user("tomas", admin=True)
    await hub.organization("forest", mara)
    await operate(hub, publishing_rules.change, "forest", "", {"approvals": 1})
    await (await hub.key("mara", "api")).publish(package("core"), repository="forest")
    body = {"name": "lent", "user": "tomas", "permissions": [{"domain": "admin"}]}
    lent = type(mara)(hub, "tomas", (await mara.post("/api/admin/keys", body)).value["secret"])
    path = "/api/admin/staged/forest/core/1.0.0/approve"
    assert (await lent.post(path, {})).status == 403
    assert (await (await hub.key("tomas", "admin")).post(path, {})).status == 200
