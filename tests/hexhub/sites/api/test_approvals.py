"""Staging, approving and rejecting releases."""

from __future__ import annotations

import asyncio
import gzip
from datetime import timedelta

import msgspec
import pytest

from hexhub.domain.accounts import organizations, permissions
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import objects
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import package_moves
from hexhub.domain.publishing import approvals, reviewers
from hexhub.domain.trusted_publishing import issuers
from hexhub.formats.crypto.checksum import sha256
from hexhub.schema import (
    Mail,
    PublishingRules,
    Release,
    StagedRelease,
    User,
)
from tests.hexhub.browser import Browser
from tests.hexhub.governed import only_public, private_and_public
from tests.hexhub.hubs import AGENT, Person, TestHub
from tests.hexhub.packages import Requirement, docs, package
from tests.hexhub.sites.api.approvers import (
    CORE,
    PASSWORD,
    Approver,
    admin,
    approver,
    mara as mara,
    olaf as olaf,
    require_approvals,
)
from tests.hexhub.sites.api.ci_jobs import Job, operate
from tests.support.issuer import issuing
from tests.support.packages import tarball


async def everywhere(hub: TestHub, reader: Person) -> str:
    """What the hub says wherever releases are told of, as one text."""
    paths = (
        *("/repos/acme/names", "/repos/acme/versions", "/repos/acme/packages/core"),
        *("/repo/repos/acme/versions", "/repo/repos/acme/packages/core"),
        *("/api/repos/acme/packages", "/api/repos/acme/packages/core", "/api/packages?search=core"),
        *("/repos/acme/docs/core/1.1.0/index.html", "/repos/acme/docs/core/"),
    )
    output = b""
    for path in paths:
        response = await reader.get(path)
        body = response.body
        if body[:2] == b"\x1f\x8b":
            body = gzip.decompress(body)
        output += body
    return output.decode("latin-1")


async def test_a_staged_release_is_hidden_until_it_is_approved(
    hub: TestHub, mara: Person, olaf: Approver
) -> None:
    response = await mara.publish(package("core", "1.1.0"), repository="acme")
    assert response.status == 201
    assert response.value["version"] == "1.1.0"
    assert response.value["html_url"].endswith("/staged/acme/core/1.1.0")
    assert response.headers["X-Hex-Message"] == '"core 1.1.0 is awaiting approval";level=warn'
    assert (await mara.post(f"{CORE}/docs", data=docs("hidden words"))).status == 201
    file = "/repos/acme/tarballs/core-1.1.0.tar"
    for person in (mara, olaf.person):
        assert (await person.get(CORE)).status == 404
        assert (await person.get(file)).status == 404
        assert (await person.get("/repos/acme/docs/core-1.1.0.tar.gz")).status == 404
        token_claims = await everywhere(hub, person)
        assert "1.0.0" in token_claims
        assert "1.1.0" not in token_claims
        assert "hidden words" not in token_claims
    (waits,) = (await olaf.person.get("/api/repos/acme/staged")).value
    assert (waits["version"], waits["approvals"], waits["needed"]) == ("1.1.0", [], 1)

    hub.clock.ahead = timedelta(days=3)
    approved = await olaf(CORE, checksum=waits["checksum"])
    assert (approved.status, approved.value["has_docs"]) == (200, True)
    assert (await mara.get(file)).status == 200
    assert "1.1.0" in await everywhere(hub, mara)
    with hub.hub.store.view() as view:
        release = view.get(Release, "acme", "core", "1.1.0")
    assert release is not None
    assert hub.hub.now() - release.created_at < timedelta(minutes=5)
    assert release.publisher == "mara"
    again = await olaf(CORE)
    assert again.status == 409


@pytest.mark.extended
@private_and_public
async def test_old_clients_get_no_message_that_crashes_them(
    hub: TestHub, mara: Person, core
) -> None:
    for version, agent in (("2.0.0", "hex/2.1.0"), ("2.0.1", "hex/2.4.2"), ("2.0.2", AGENT)):
        response = await mara.post(
            f"/api/repos/{core.repository}/publish",
            data=package("core", version),
            headers={"User-Agent": agent},
        )
        assert response.status == 201
        assert ("X-Hex-Message" in response.headers) is (agent == AGENT)


@pytest.mark.extended
@private_and_public
async def test_publishers_and_non_owners_cannot_approve_a_release(
    hub: TestHub, mara: Person, olaf: Approver, core
) -> None:
    await olaf.person.publish(package("core", "1.1.0"), repository=core.repository)
    refused = await olaf(f"{core.api}/releases/1.1.0")
    assert (refused.status, "another person" in refused.value["message"]) == (403, True)
    key = await hub.key("acme", "api", "organization", organization=True)
    assert (await key.post(f"{core.api}/releases/1.1.0/approve", {})).status == 403
    assert (
        await mara.post(f"{core.api}/releases/1.1.0/approve", {})
    ).status == 403  # she has no second factor
    stranger, writer = await approver(hub, "stranger"), await approver(hub, "writer")
    assert (await stranger(f"{core.api}/releases/1.1.0")).status == (403 if core.is_public else 404)
    add = organizations.add_member
    await hub.hub.store.transact(add, OPERATOR, "acme", "writer", "write", hub.hub.now())
    for act in ("approve", "reject"):
        refused = await writer(f"{core.api}/releases/1.1.0", act, reason="no")
        expected = permissions.NOT_ALLOWED if core.is_public else reviewers.BY_OWNERS
        assert (refused.status, refused.value["message"]) == (403, expected)


@pytest.mark.extended
@private_and_public
async def test_publisher_creator_and_run_starter_cannot_approve(
    hub: TestHub, mara: Person, olaf: Approver, core
) -> None:
    async with issuing() as issuer:
        await operate(hub, issuers.add, "ci", issuer.url, "github")
        await mara.post(
            f"{core.api}/publishers", {"issuer": "ci", "claims": {"repository": "Acme/core"}}
        )
        job = await Job(hub, issuer).key(actor="Olaf-K")
    assert (await job.publish(package("core", "1.1.0"), repository=core.repository)).status == 201
    with hub.hub.store.view() as view:
        row = approvals.find(view, core.repository, "core", "1.1.0")
        assert row.closed_to == ("mara",)
        user = view.get(User, "olaf")
        assert user is not None
        assert reviewers.approval_problem(view, Actor(user=user), row) is None
        handles = {"GitHub": "https://github.com/olaf-k"}
        known = msgspec.structs.replace(user, handles=handles)
        assert "another person" in str(reviewers.approval_problem(view, Actor(user=known), row))


@pytest.mark.extended
@pytest.mark.parametrize("exchanged", [False, True])
@private_and_public
async def test_key_creator_cannot_approve(hub, mara, olaf, exchanged, core):
    secret = (await olaf.person.post("/api/orgs/acme/keys", {"name": "ci"})).value["secret"]
    if exchanged:
        body = {"grant_type": "client_credentials", "client_secret": secret, "scope": "api"}
        body["client_id"] = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"
        secret = "Bearer " + (await hub.nobody.post("/api/oauth/token", body)).value["access_token"]
    response = await Person(hub, None, secret).publish(
        package("core", "1.1.0"), repository=core.repository
    )
    assert response.status == 201
    assert (await olaf(f"{core.api}/releases/1.1.0")).status == 403


@pytest.mark.extended
@private_and_public
async def test_a_new_tarball_resets_the_two_required_approvals(
    hub: TestHub, mara: Person, olaf: Approver, core
) -> None:
    tomas = await approver(hub, "tomas")
    await admin(hub, "tomas")
    await require_approvals(hub, 2)
    first = await mara.publish(package("core", "1.1.0"), repository=core.repository)
    assert (await olaf(f"{core.api}/releases/1.1.0")).status == 202
    assert (await olaf(f"{core.api}/releases/1.1.0")).status == 409
    second = await mara.publish(package("core", "1.1.0", "changed"), repository=core.repository)
    assert (first.status, second.status) == (201, 200)
    stale = await tomas(f"{core.api}/releases/1.1.0", checksum=first.value["checksum"])
    assert (stale.status, "published again" in stale.value["message"]) == (409, True)
    answers = await asyncio.gather(
        olaf(f"{core.api}/releases/1.1.0"), tomas(f"{core.api}/releases/1.1.0")
    )
    assert sorted(response.status for response in answers) == [200, 202]


@pytest.mark.extended
@private_and_public
async def test_a_staged_release_is_deleted_on_withdrawal_rejection_or_expiry(
    hub: TestHub, mara: Person, olaf: Approver, core
) -> None:
    for end in ("revert", "reject", "age"):
        assert (
            await mara.publish(package("core", "1.1.0"), repository=core.repository)
        ).status == 201
        if end == "revert":
            assert (await mara.delete(f"{core.api}/releases/1.1.0")).status == 204
        elif end == "reject":
            assert (await olaf(f"{core.api}/releases/1.1.0", "reject")).status == 422
            assert (
                await olaf(f"{core.api}/releases/1.1.0", "reject", reason="no changelog")
            ).status == 204
        else:
            later = hub.hub.now() + timedelta(days=31)
            assert await hub.hub.store.transact(approvals.delete_expired, later) == 1
        with hub.hub.store.view() as view:
            assert view.count(StagedRelease) == 0
        assert (await mara.get(f"{core.api}/releases/1.0.0")).status == 200


async def test_approval_fails_while_a_dependency_is_staged(
    hub: TestHub, mara: Person, olaf: Approver
) -> None:
    needs = {"base": Requirement("~> 1.0", repository="acme")}
    base = "/api/repos/acme/packages/base/releases/1.0.0"
    assert (await mara.publish(package("base"), repository="acme")).status == 201
    body = package("core", "1.1.0", requirements=needs)
    assert (await mara.publish(body, repository="acme")).status == 201
    early = await olaf(CORE)
    assert (early.status, "approve it first" in early.errors["requirements"]["base"]) == (422, True)
    assert (await olaf(base)).status == 200
    assert (await olaf(CORE)).status == 200


async def test_a_public_package_can_require_approval(hub: TestHub, olaf: Approver) -> None:
    anna = await hub.user("anna")
    assert (await anna.publish(package("pine", "1.0.0"))).status == 201
    assert (await anna.put("/api/packages/pine/owners/olaf", {"level": "full"})).status == 204
    await require_approvals(hub, 1, "hexpm", "pine")
    await anna.publish(package("pine", "1.1.0"))
    assert (await hub.nobody.get("/tarballs/pine-1.1.0.tar")).status == 404
    log = await hub.nobody.get("/api/packages/pine/audit-logs")
    assert "1.1.0" not in log.body.decode()
    assert "1.1.0" not in (await hub.nobody.get("/feeds/packages/pine.xml")).body.decode()
    assert (await olaf("/api/packages/pine/releases/1.1.0")).status == 200
    assert (await hub.nobody.get("/tarballs/pine-1.1.0.tar")).status == 200


@pytest.mark.extended
@private_and_public
async def test_the_review_page_shows_changes_and_accepts_an_approval(
    hub: TestHub, mara: Person, olaf: Approver, core
) -> None:
    files = {
        "lib/a.ex": b"defmodule A do\n  def new, do: 1\nend\n",
        "CHANGELOG.md": b"# Changelog\n\n## 1.1.0\n\n- better\n\n## 1.0.0\n\n- first\n",
    }
    needs = {"jason": Requirement("~> 1.4")}
    await require_approvals(hub, 0)
    await mara.publish(package("jason", "1.4.0"))
    await require_approvals(hub, 1)
    await mara.publish(
        tarball("core", "1.1.0", files, requirements=needs), repository=core.repository
    )
    await hub.user("tomas", password=PASSWORD)
    await admin(hub, "tomas")
    browser = Browser(hub)
    await browser.sign_in("tomas", PASSWORD)
    assert "core 1.1.0" in (await browser.get("/staged")).text
    page = await browser.get(f"/staged/{core.repository}/core/1.1.0")
    reported = page.text.partition("<h2>Changes since")[0]
    assert "better" in reported
    assert "first" not in reported
    assert "jason" in reported
    assert "a.ex" in page.text
    # The diff page's filter must not let a link hide files from an approver.
    assert "a.ex" in (await browser.get(f"/staged/{core.repository}/core/1.1.0?find=nothing")).text
    done = await browser.submit(page, f"/staged/{core.repository}/core/1.1.0", act="approve")
    assert (done.status, done.location) == (
        303,
        f"/packages/{'' if core.is_public else 'acme/'}core/1.1.0",
    )


async def test_rules_stay_editable_after_the_last_release_is_reverted(
    hub: TestHub, mara: Person
) -> None:
    await require_approvals(hub, 2, name="core")
    assert (await mara.delete("/api/repos/acme/packages/core/releases/1.0.0")).status == 204
    path = "/api/repos/acme/packages/core/publishing"
    changed = await mara.request("PATCH", path, json={"secret_scan_ignore": ["test/**"]})
    assert changed.status == 200
    assert (await mara.get(path)).value["approvals"] == 2
    assert (await mara.get(path.replace("core", "other"))).status == 404
    assert (await (await hub.user("stranger")).get(path)).status == 404


@private_and_public
async def test_the_organization_lists_a_staged_release_and_notifies_approvers(
    hub, mara, olaf, core
):
    await core.publish(mara, package("core", "1.1.0"))
    tarball_path = f"{'' if core.is_public else '/repos/acme'}/tarballs/core-1.1.0.tar"
    assert (await mara.get(tarball_path)).status == 404
    (staged,) = (await mara.get("/api/repos/acme/staged")).value
    assert (staged["repository"], staged["needed"]) == (core.repository, 1)
    with hub.hub.store.view() as view:
        assert [m.username for m in view.scan(Mail) if m.template == "release_staged"] == ["olaf"]
    assert (await olaf(f"{core.api}/releases/1.1.0")).status == 200
    assert (await mara.get(tarball_path)).status == 200
    log = (await mara.get("/api/orgs/acme/audit-logs")).value
    assert [row["action"] for row in log[:3]] == [
        "release.publish",
        "release.approve",
        "release.stage",
    ]


@only_public
async def test_an_owner_outside_the_organization_cannot_approve_or_change_rules(hub, mara, core):
    guest, release = await approver(hub, "guest"), f"{core.api}/releases/1.1.0"
    await mara.put(f"{core.api}/owners/guest", {"level": "full"})
    await core.publish(mara, package("core", "1.1.0"))
    for act in ("approve", "reject"):
        refused = await guest(release, act, reason="no")
        assert refused.status == 403
    exempt = {"secret_scan_ignore": ["**"]}
    assert (
        await guest.person.request("PATCH", f"{core.api}/publishing", json=exempt)
    ).status == 403
    assert (await guest.person.put(f"{core.api}/owners/mara", {"level": "full"})).status == 403
    assert (await guest.person.put(f"{core.api}/retention", {"keep_last": 1})).status == 403
    with hub.hub.store.view() as view:
        assert "guest" not in [
            m.username for m in view.scan(Mail) if m.template == "release_staged"
        ]
    await admin(hub, "guest")
    assert (await guest(release)).status == 200


@pytest.mark.extended
@only_public
@pytest.mark.parametrize("way", ["transfer", "remove"])
async def test_only_an_administrator_releases_a_package_and_its_protections_stay(
    hub, mara, core, way
):
    store, now = hub.hub.store, hub.hub.now
    tomas = await hub.user("tomas")
    await store.transact(organizations.add_member, OPERATOR, "acme", "tomas", "write", now())
    await store.transact(
        publishing_rules.change, OPERATOR, "acme", "", {"require_ci_mapping": True}, now()
    )
    await mara.put(f"{core.api}/owners/tomas", {"level": "full"})

    async def take(caller):
        if way == "remove":
            return await caller.delete(f"{core.api}/owners/acme")
        return await caller.put(f"{core.api}/owners/tomas", {"transfer": True})

    refused = await take(tomas)
    assert (refused.status, "only administrators of acme" in refused.value["message"]) == (
        403,
        True,
    )
    assert (await take(mara)).status == 204
    assert [each["username"] for each in (await tomas.get(f"{core.api}/owners")).value] == ["tomas"]
    rules = (await tomas.get(f"{core.api}/publishing")).value
    assert (rules["approvals"], rules["require_ci_mapping"]) == (1, True)


async def test_a_package_that_moves_to_a_user_retains_the_required_approvals(hub):
    mara, store, now = await hub.user("mara"), hub.hub.store, hub.hub.now
    await hub.organization("acme", mara)
    await mara.publish(package("moved"), repository="acme")
    await mara.put("/api/repos/acme/packages/moved/owners/mara", {"level": "full"})
    await store.transact(publishing_rules.change, OPERATOR, "acme", "", {"approvals": 1}, now())
    await hub.hub.jobs.operations.run(package_moves.move, OPERATOR, "acme", "moved", "hexpm", now())
    with store.view() as view:
        assert publishing_rules.approvals(view, "hexpm", "moved") == 1


@private_and_public
async def test_reverting_a_staged_replacement_reports_the_published_release(mara, core):
    release = f"{core.api}/releases/1.0.0"
    body = package("core", "1.0.0", description="A replacement")
    staged = await mara.request("POST", f"{core.api}/releases?replace=true", data=body)
    assert staged.value["status"] == "staged"
    assert "only the staged replacement" in (await mara.delete(release)).headers["x-hex-message"]
    assert (await mara.get(release)).status == 200
    assert "x-hex-message" not in (await mara.delete(release)).headers
    assert (await mara.get(release)).status == 404


@private_and_public
async def test_approvers_get_one_email_per_pending_review(hub, mara, olaf, core):
    for text in "abc":
        assert (await mara.post(f"{core.api}/releases/1.0.0/docs", data=docs(text))).status == 201
    with hub.hub.store.view() as view:
        assert [m.username for m in view.scan(Mail) if m.template == "release_staged"] == ["olaf"]


@private_and_public
async def test_discarded_docs_are_recorded_for_erasure(hub, mara, olaf, core):
    archives = [docs(text) for text in "abc"]
    for each in archives:
        await mara.post(f"{core.api}/releases/1.0.0/docs", data=each)
    assert await hub.hub.store.transact(
        approvals.delete_expired, hub.hub.now() + 2 * approvals.LIFETIME
    )
    with hub.hub.store.view() as view:
        assert set(objects.superseded_checksums(view)) == set(map(sha256, archives))


@private_and_public
async def test_an_upload_that_a_direct_publish_discards_is_recorded_for_erasure(hub, mara, core):
    staged, direct = (package("core", "2.0.0", description=text) for text in "ab")
    assert (await mara.post(f"{core.api}/releases", data=staged)).value["status"] == "staged"
    await hub.hub.store.transact(lambda tx: [tx.delete(row) for row in tx.scan(PublishingRules)])
    assert (await mara.post(f"{core.api}/releases", data=direct)).status == 201
    with hub.hub.store.view() as view:
        assert list(objects.superseded_checksums(view)) == [sha256(staged)]
