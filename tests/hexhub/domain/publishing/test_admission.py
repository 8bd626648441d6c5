"""Publish, approval, import, restore and docs upload pass the same admission check."""

from datetime import timedelta

import msgspec
import pytest

from hexhub import schema as s
from hexhub.domain.catalog import publishing_rules, quotas
from hexhub.domain.core import events
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.lifecycle import retention
from hexhub.domain.publishing import (
    admission,
    approvals,
    candidates,
    imports,
    metadata_changes,
    secret_scans,
)
from hexhub.errors import Invalid
from hexhub.formats.packages import tarball
from tests.hexhub.browser import Browser
from tests.hexhub.domain.cascade.table_rows import expire, operate, put, rows
from tests.hexhub.packages import Requirement, docs, package
from tests.hexhub.sites.api.approvers import PASSWORD, admin, approver, require_approvals

pytestmark = pytest.mark.extended

PUBLISHED = "/api/repos/acme/packages/core/releases/1.0.0"
STAGED = "/api/repos/acme/packages/core/releases/1.1.0"
REVIEW = "/staged/acme/core/1.1.0"


@pytest.fixture
async def olaf(hub):
    return await approver(hub, "olaf")


@pytest.fixture
async def mara(hub, olaf):
    """Administers acme with olaf. She has published core 1.0.0 and staged 1.1.0."""
    mara = await hub.user("mara")
    await hub.organization("acme", mara, olaf="admin")
    await mara.publish(package("core"), repository="acme")
    await require_approvals(hub, 1)
    assert (await mara.publish(package("core", "1.1.0"), repository="acme")).status == 201
    return mara


@pytest.fixture
async def tomas(hub, mara):
    """A second approver, whose approval is required too."""
    tomas = await approver(hub, "tomas")
    await admin(hub, "tomas")
    await require_approvals(hub, 2)
    return tomas


@pytest.fixture
async def reviewer(hub, mara):
    await hub.user("rita", password=PASSWORD)
    await admin(hub, "rita")
    browser = Browser(hub)
    await browser.sign_in("rita", PASSWORD)
    return browser


async def restrict(hub):
    now = hub.hub.now()
    await hub.hub.store.transact(publishing_rules.set_trusted_only, "acme", "core", True, now)


async def block_secrets(hub):
    await operate(hub, publishing_rules.change, "acme", "", {"secret_scan": "block"})


async def reserve(hub, version="1.1.0"):
    await put(
        hub, s.Removed(repository="acme", package="core", version=version, removed_at=hub.hub.now())
    )


async def fill_quota(hub):
    await operate(hub, quotas.put, "acme", 1, None)


def candidate(version):
    return candidates.check(tarball.read(package("core", version)), "acme", new=False)


def scan_with_finding(hub, version, checksum):
    found = (s.SecretFinding(file="lib/a.ex", line=1, kind="private key"),)
    return s.SecretScan(
        repository="acme",
        package="core",
        version=version,
        checksum=checksum,
        found=found,
        scanned_at=hub.hub.now(),
    )


def actions(hub):
    return [row.action for row in rows(hub, s.AuditRecord)]


@pytest.mark.parametrize(
    ("change", "status", "message"),
    [
        (reserve, 422, "is reserved"),
        (fill_quota, 422, "quota"),
        (restrict, 403, "trusted publishers only"),
        (block_secrets, 422, "not scanned"),
    ],
)
async def test_approval_applies_the_current_rules(hub, mara, olaf, change, status, message):
    await change(hub)
    response = await olaf(STAGED)
    assert response.status == status
    assert message in response.body.decode()
    assert (await mara.get(STAGED)).status == 404


async def test_staged_secrets_are_reported_and_blocked(hub, mara, olaf):
    new, origin = candidate("1.1.0"), Origin(Actor(user=rows(hub, s.User, "mara")[0]))
    search = secret_scans.RunningScan(scan_with_finding(hub, "1.1.0", new.outer_checksum))
    arguments = (origin, "acme", new, True, hub.hub.admission_settings, hub.hub.now())
    await hub.hub.store.transact(
        approvals.publish, *arguments, admission.NO_UPSTREAM, search=search
    )
    assert "release.secrets" in actions(hub)
    await block_secrets(hub)
    assert "private key in lib/a.ex" in (await olaf(STAGED)).errors["files"]


async def test_approval_cannot_replace_a_public_release_after_its_window(hub, mara, olaf):
    await mara.publish(package("pine"))
    await mara.put("/api/packages/pine/owners/olaf", {"level": "full"})
    await require_approvals(hub, 1, "hexpm", "pine")
    assert (await mara.publish(package("pine", text="other"), replace=True)).status == 201
    hub.clock.ahead = timedelta(days=2)
    assert "one hour" in (await olaf("/api/packages/pine/releases/1.0.0")).errors["inserted_at"]


async def test_approval_requires_a_matching_dependency_version(hub, mara, olaf):
    needs = {"core": Requirement("== 1.1.0", repository="acme")}
    await mara.publish(package("web", requirements=needs), repository="acme")
    web = "/api/repos/acme/packages/web/releases/1.0.0"
    assert "approve it first" in (await olaf(web)).errors["requirements"]["core"]
    await mara.delete(STAGED)
    assert "no release of acme/core" in (await olaf(web)).errors["requirements"]["core"]


async def test_changed_docs_discard_approvals_but_a_retry_does_not(hub, mara, olaf, tomas):
    await mara.post(f"{STAGED}/docs", data=docs("before"))
    reviewed = (await olaf(STAGED)).value["docs_checksum"]
    changed = docs("changed")
    await mara.post(f"{STAGED}/docs", data=changed)
    assert (await tomas(STAGED, docs_checksum=reviewed)).status == 409
    assert (await tomas(STAGED)).value["approvals"] == ["tomas"]
    await mara.post(f"{STAGED}/docs", data=changed)
    assert (await olaf(STAGED)).status == 200
    assert actions(hub).count("docs.stage") == 2


async def test_docs_uploader_cannot_approve(mara, olaf):
    assert (await olaf.person.post(f"{STAGED}/docs", data=docs())).status == 201
    assert (await olaf(STAGED)).status == 403


async def test_demoted_administrators_approval_and_vote_do_not_count(hub, mara, olaf, tomas):
    async def vote(name):
        origin = Origin(Actor(user=rows(hub, s.User, name)[0]))
        return await hub.hub.store.transact(
            publishing_rules.change, origin, "acme", "", {"approvals": 0}, hub.hub.now()
        )

    assert (await olaf(STAGED)).status == 202
    await vote("olaf")
    await put(hub, s.Membership(organization="acme", username="olaf", role="write"))
    assert (await tomas(STAGED)).value["approvals"] == ["tomas"]
    await vote("tomas")
    assert (await vote("mara")).approvals == 2


async def test_docs_of_a_published_release_need_approval(hub, mara, olaf, reviewer):
    (before,) = rows(hub, s.Release)
    archive, url = docs("replacement"), "/repos/acme/docs/core-1.0.0.tar.gz"
    response = await mara.post(f"{PUBLISHED}/docs", data=archive)
    assert (response.status, "is awaiting approval" in response.headers["X-Hex-Message"]) == (
        201,
        True,
    )
    assert (await mara.get(url)).status == 404
    assert "replacement" in (await reviewer.get("/staged/acme/core/1.0.0")).text
    assert (await olaf(PUBLISHED)).status == 200
    assert rows(hub, s.Release)[0].created_at == before.created_at
    await mara.post(f"{PUBLISHED}/docs", data=docs("unreviewed"))
    assert (await mara.get(url)).body == archive
    assert (await mara.delete(f"{PUBLISHED}/docs")).status == 204
    assert (await mara.get(url)).body == archive
    assert rows(hub, s.StagedRelease, "acme", "core", "1.0.0") == []


@pytest.mark.parametrize("deleted", [False, True])
async def test_an_approved_replacement_keeps_the_published_docs(mara, olaf, reviewer, deleted):
    archive, url = docs(), "/repos/acme/docs/core-1.0.0.tar.gz"
    await mara.post(f"{PUBLISHED}/docs", data=archive)
    await olaf(PUBLISHED)
    await mara.publish(package("core", text="fixed"), repository="acme", replace=True)
    assert "unchanged" in (await reviewer.get("/staged/acme/core/1.0.0")).text
    if deleted:
        await mara.delete(f"{PUBLISHED}/docs")
    assert (await olaf(PUBLISHED)).status == 200
    assert ((await mara.get(url)).body == archive) is not deleted


async def test_hex_receives_the_reason_for_a_forbidden_publish(hub, mara):
    await restrict(hub)
    response = await mara.publish(package("core", "1.2.0"), repository="acme")
    assert response.status == 403
    assert "trusted publishers only" in response.headers["X-Hex-Message"]


async def test_staged_docs_cannot_resurrect_a_reverted_release(mara, olaf):
    await mara.post(f"{PUBLISHED}/docs", data=docs())
    assert (await mara.delete(PUBLISHED)).status == 204
    assert (await olaf(PUBLISHED)).status == 404
    assert (await mara.get(PUBLISHED)).status == 404


async def test_docs_follow_the_trusted_publisher_restriction(hub, mara, olaf):
    await mara.post(f"{PUBLISHED}/docs", data=docs())
    await restrict(hub)
    assert (await olaf(PUBLISHED)).status == 403
    for path in (PUBLISHED, STAGED):
        assert (await mara.post(f"{path}/docs", data=docs("manual"))).status == 403


async def test_review_form_is_bound_to_the_docs(mara, reviewer):
    page = await reviewer.get(REVIEW)
    await mara.post(f"{STAGED}/docs", data=docs("unreviewed"))
    assert (await reviewer.submit(page, REVIEW, act="approve")).status == 409
    assert "unreviewed" in (await reviewer.get(f"{REVIEW}?show=docs")).text


async def test_review_page_shows_a_dependencys_repository(hub, mara, reviewer):
    await require_approvals(hub, 0)
    for repository in ("hexpm", "acme"):
        await mara.publish(package("util"), repository=repository)
    for repository, version in (("acme", "1.0.1"), ("hexpm", "1.1.0")):
        needs = {"util": Requirement("~> 1.0", repository=repository)}
        await mara.publish(package("core", version, requirements=needs), repository="acme")
        await require_approvals(hub, 1)
    page = (await reviewer.get(REVIEW)).text
    assert "acme/util" in page
    assert "hexpm/util" in page


async def test_every_metadata_field_is_compared(hub, mara):
    (row,), (current,) = rows(hub, s.StagedRelease), rows(hub, s.Package)
    replace = msgspec.structs.replace
    for field in s.PackageMeta.__struct_fields__:
        values = {str: "x", tuple: ("x",), dict: {"x": "y"}, type(None): s.DeclaredSource(ref="x")}
        value = values[type(getattr(row.meta, field))]
        changed = replace(row, meta=replace(row.meta, **{field: value}))
        assert metadata_changes.compare(current, row.release, changed), field
    dependency = s.Requirement(repository="acme", package="a", app="a", requirement="1.0.0")
    before = replace(row.release, requirements=(dependency,))
    for change in (
        *(
            {"requirements": (replace(dependency, **{f: "x"}),)}
            for f in dependency.__struct_fields__
        ),
        *({"requirements": ()}, {"app": "x"}, {"build_tools": ("x",)}, {"elixir": "x"}),
    ):
        changed = replace(row, release=replace(before, **change))
        assert metadata_changes.compare(current, before, changed), change
    assert metadata_changes.compare(current, row.release, row) == []


async def test_webhook_deliveries_keep_the_order_of_events(hub, mara, olaf):
    await olaf(STAGED)
    assert actions(hub)[-2:] == ["release.approve", "release.publish"]
    now, records = hub.hub.now(), rows(hub, s.AuditRecord)
    records += [msgspec.structs.replace(records[-1], n=f"{n:06d}") for n in range(1, 12)]
    hook = s.Hook(
        organization="", id="1", address="", url=b"", secrets=(), created_at=now, updated_at=now
    )
    ids = [events.delivery(hook, record).id for record in records]
    assert ids == sorted(set(ids))


async def test_import_is_an_audited_operator_action(hub, mara):
    async def run(version):
        user, settings = Actor(user=rows(hub, s.User, "mara")[0]), hub.hub.admission_settings
        arguments = (user, "acme", candidate(version), "none", None, settings, hub.hub.now())
        await hub.hub.store.transact(imports.import_release, *arguments)

    await restrict(hub)
    await block_secrets(hub)
    await run("0.1.0")
    (release,), record = rows(hub, s.Release, "acme", "core", "0.1.0"), rows(hub, s.AuditRecord)[-1]
    assert (release.publisher, release.provenance, record.by) == ("mara", None, "operator")
    assert record.params["import"]["bypassed"] == ["approvals", "trusted_only", "secret_scan"]
    await reserve(hub, "0.2.0")
    for version, message in (("0.2.0", "is reserved"), ("1.1.0", "is awaiting approval")):
        with pytest.raises(Invalid, match=message):
            await run(version)
    await fill_quota(hub)
    with pytest.raises(Invalid, match="quota"):
        await run("0.3.0")


@pytest.mark.parametrize(
    ("change", "field"), [(reserve, "version"), (fill_quota, "quota"), (block_secrets, "files")]
)
async def test_restore_applies_the_current_rules(hub, mara, olaf, change, field):
    checksum = bytes.fromhex((await olaf(STAGED)).value["checksum"])
    await put(hub, scan_with_finding(hub, "1.1.0", checksum))
    await expire(hub, "acme", "1.1.0")
    await change(hub)
    with pytest.raises(Invalid, match=field):
        await operate(hub, retention.restore, "acme", "core", "1.1.0", hub.hub.admission_settings)
