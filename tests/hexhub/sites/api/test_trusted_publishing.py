"""CI jobs that publish without a stored secret, from an issuer on loopback."""

from __future__ import annotations

import hashlib
from datetime import timedelta

import pytest

from hexhub.domain.lifecycle import package_moves, removals
from hexhub.domain.trusted_publishing import issuers, publishers
from hexhub.errors import Malformed
from hexhub.formats.crypto import attestation, signing_key
from tests.hexhub.hubs import Person
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.api.ci_jobs import PUBLISHERS, TOKEN, ci as ci, operate

pytestmark = pytest.mark.extended


async def test_a_job_publishes_a_package_and_its_docs_without_a_secret(hub, mara, ci):
    assert (await hub.nobody.get("/api/trusted-publishing/audience")).value == {
        "audience": hub.hub.url
    }
    response = await ci.exchange()
    assert response.status == 200
    assert response.value["packages"] == ["acme/core"]
    job = Person(hub, None, response.value["token"])
    assert (await job.publish(package("core"), repository="acme")).status == 201
    where = "/api/repos/acme/packages/core/releases/1.0.0"
    assert (await job.post(f"{where}/docs", data=docs())).status == 201

    provenance = (await mara.get(where)).value["provenance"]
    assert provenance["kind"] == "ci"
    assert (provenance["repository"], provenance["commit"]) == ("acme/core", "3f2c1a9e5b")
    assert provenance["workflow"] == ".github/workflows/publish.yml"


async def test_the_audit_log_records_release_provenance(hub, mara, ci):
    await (await ci.key()).publish(package("core"), repository="acme")
    await mara.publish(package("core", "1.1.0"), repository="acme")
    path = "/api/repos/acme/packages/core/audit-logs"
    by_hand, by_job, *_ = (await mara.get(path)).value
    provenance = by_job["params"]["release"]["provenance"]
    assert (provenance["commit"], provenance["workflow"]) == (
        "3f2c1a9e5b",
        ".github/workflows/publish.yml",
    )
    assert "provenance" not in by_hand["params"]["release"]


async def test_the_hub_signs_a_provenance_attestation(hub, mara, ci):
    job = await ci.key()
    await job.publish(package("core"), repository="acme")
    await mara.publish(package("by_hand"))
    response = await mara.get("/api/repos/acme/packages/core/releases/1.0.0/provenance")
    key = signing_key.load_public_key(hub.hub.keys.public_key_pem)
    result = attestation.verify(response.body, key)
    assert attestation.has_subject(result, hashlib.sha256(package("core")).digest())
    (sources,) = result["predicate"]["buildDefinition"]["resolvedDependencies"]
    assert sources["digest"] == {"gitCommit": "3f2c1a9e5b"}
    changed = response.body.replace(b'"payload":"', b'"payload":"e30K')
    with pytest.raises(Malformed):
        attestation.verify(changed, key)
    response = await mara.get("/api/packages/by_hand/releases/1.0.0/provenance")
    assert response.status == 404


async def test_a_job_key_can_only_publish_and_fetch(hub, mara, ci):
    job = await ci.key()
    await job.publish(package("core"), repository="acme")
    assert (await job.get("/repos/acme/packages/core")).status == 200
    release = "/api/repos/acme/packages/core/releases/1.0.0"
    refused = [
        await job.publish(package("other"), repository="acme"),
        await job.publish(package("public_one")),
        await job.delete(release),
        await job.post(f"{release}/retire", {"reason": "other"}),
        await job.put("/api/repos/acme/packages/core/owners/mara", {"level": "full"}),
        await job.post("/api/orgs/acme/keys", {"name": "more"}),
        await job.post(PUBLISHERS, {"issuer": "ci", "claims": {"repository": "evil/core"}}),
        await job.post("/api/orgs/acme/members", {"name": "mara", "role": "read"}),
    ]
    assert [response.status for response in refused] == [401] * len(refused)


async def test_a_job_can_revoke_its_key(hub, ci):
    job = await ci.key()
    assert (await job.delete(TOKEN)).status == 204
    assert (await job.publish(package("core"), repository="acme")).status == 401


async def test_a_job_key_expires_after_30_minutes(hub, ci):
    job = await ci.key()
    hub.clock.ahead += timedelta(minutes=31)
    assert (await job.publish(package("core"), repository="acme")).status == 401


async def test_an_oidc_token_can_be_exchanged_only_once(hub, ci):
    for claims in ({"jti": "one"}, {"jti": None}):
        token = ci.token(**claims)
        assert (await ci.exchange(token)).status == 200
        again = await ci.exchange(token)
        assert again.status == 400
        assert "already used" in again.value["message"]


@pytest.mark.parametrize(
    ("claims", "status", "message"),
    [
        ({"audience": "https://hex.pm"}, 400, "not for"),
        ({"iss": "https://elsewhere.example.org"}, 400, "issuer is not trusted"),
        ({"exp": 1}, 400, "expired"),
        ({"workflow_ref": "acme/core/.github/workflows/ci.yml@x"}, 403, "workflow must be publish"),
        ({"environment": None}, 403, "environment must be release"),
        ({"event_name": "pull_request"}, 403, "pull_request"),
        ({"repository": "evil/core"}, 403, "no publisher for evil/core"),
    ],
)
async def test_a_job_with_mismatched_claims_gets_no_key(ci, claims, status, message):
    response = await ci.exchange(**claims)
    assert response.status == status
    assert message in response.value["message"]


async def test_a_refused_exchange_does_not_reveal_whether_a_package_exists(hub, mara, ci):
    """The same for a name that is there, with a publisher or without, and for one that is not."""
    before = await ci.exchange(repository="evil/core")
    await (await ci.key()).publish(package("core"), repository="acme")
    assert (await ci.exchange(repository="evil/core")).body == before.body


async def test_a_malformed_token_is_400_and_an_issuer_outage_is_503(hub, mara, ci):
    for body in ({}, {"jwt": 1}, {"jwt": "x"}, {"jwt": "a.b.c"}):
        assert (await hub.nobody.post(TOKEN, body)).status == 400
    ci.issuer.away = True
    response = await ci.exchange()
    assert response.status == 503
    assert ci.issuer.url not in response.value["message"]


async def test_a_reassigned_source_repository_name_is_refused(hub, ci):
    await ci.key()
    response = await ci.exchange(repository_id="75", jti="2")
    assert response.status == 403
    assert "name was reassigned" in response.value["message"]


async def test_removing_a_publisher_revokes_its_job_keys(hub, mara, ci):
    job = await ci.key()
    (row,) = (await mara.get(PUBLISHERS)).value
    assert row["pinned"] == {"repository_id": "74", "repository_owner_id": "65"}
    assert (await mara.delete(f"{PUBLISHERS}/{row['id']}")).status == 204
    assert (await job.publish(package("core"), repository="acme")).status == 401
    assert (await ci.exchange(jti="2")).status == 403


async def test_a_refused_exchange_appears_in_the_package_audit_log(hub, mara, ci):
    await (await ci.key()).publish(package("core"), repository="acme")
    await ci.exchange(environment="staging", jti="2")
    log = (await mara.get("/api/repos/acme/packages/core/audit-logs")).value
    refused = next(row for row in log if row["action"] == "publisher.refuse")
    assert "environment must be release" in refused["params"]["why"]


async def test_a_restricted_package_accepts_only_trusted_publishers(hub, mara, ci):
    await (await ci.key()).publish(package("core"), repository="acme")
    await operate(hub, publishers.restrict, "acme", "core", True)
    response = await mara.publish(package("core", "1.1.0"), repository="acme")
    assert response.status == 403
    assert "trusted publishers only" in response.value["message"]
    job = await ci.key(jti="2")
    assert (await job.publish(package("core", "1.1.0"), repository="acme")).status == 201


async def test_a_public_package_publisher_works_while_its_creator_is_a_full_owner(hub, mara, ci):
    await mara.publish(package("pub"))
    where = "/api/packages/pub/publishers"
    fields = {"issuer": "ci", "claims": {"repository": "mara/pub"}}
    assert (await mara.post(where, fields)).status == 201
    job = await ci.key(repository="mara/pub", repository_id="9")
    assert (await job.publish(package("pub", "1.1.0"))).status == 201
    vera = await hub.user("vera")
    assert (await vera.post(where, fields)).status == 403
    await mara.put("/api/packages/pub/owners/vera", {"level": "full", "transfer": True})
    response = await ci.exchange(repository="mara/pub", repository_id="9", jti="2")
    assert response.status == 403
    assert "acts for mara, who is not a full owner" in response.value["message"]


async def test_oauth_token_exchange_issues_a_job_key(hub, ci):
    body = {
        "grant_type": "urn:ietf:params:oauth:grant-type:token-exchange",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "subject_token": ci.token(),
    }
    response = await hub.nobody.post("/api/oauth/token", body)
    assert response.status == 200, response.body
    job = Person(hub, None, f"Bearer {response.value['access_token']}")
    assert (await job.publish(package("core"), repository="acme")).status == 201
    again = await hub.nobody.post("/api/oauth/token", body)
    assert (again.status, again.value["error"]) == (400, "invalid_grant")


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({"issuer": "ci", "claims": {}}, "claims"),
        ({"issuer": "ci", "claims": {"sub": "repo:acme/core"}}, "claims"),
        ({"issuer": "ci", "claims": {"repository": "a/b", "jti": "1"}}, "claims"),
        ({"issuer": "ci", "claims": {"repository": 1}}, "claims"),
        ({"issuer": "ci", "claims": {"repository": "a/b"}, "workflow": "a\nb"}, "workflow"),
        (
            {"issuer": "ci", "claims": {"repository": "a/b"}, "repositories": ["none"]},
            "repositories",
        ),
        ({"issuer": 1, "claims": {"repository": "a/b"}}, "issuer"),
    ],
)
async def test_an_invalid_publisher_is_422(mara, ci, body, field):
    response = await mara.post(PUBLISHERS, body)
    assert response.status == 422
    assert field in response.errors


async def test_removing_an_issuer_deletes_its_publishers(hub, mara, ci):
    assert await operate(hub, issuers.remove, "ci") == 1
    assert (await mara.get(PUBLISHERS)).value == []
    assert (await ci.exchange()).status == 400


async def test_publishers_follow_a_moved_package(hub, mara, ci):
    job = await ci.key()
    await job.publish(package("core"), repository="acme")
    await operate(hub, package_moves.move, "acme", "core", "hexpm")
    assert (await job.publish(package("core", "1.1.0"), repository="acme")).status == 401
    response = await ci.exchange(jti="2")
    assert response.value["packages"] == ["hexpm/core"]
    job = Person(hub, None, response.value["token"])
    assert (await job.publish(package("core", "1.1.0"))).status == 201
    await operate(hub, package_moves.move, "hexpm", "core", "acme")
    assert (await ci.exchange(jti="3")).value["packages"] == ["acme/core"]


async def test_removing_a_package_deletes_its_publishers(hub, mara, ci):
    job = await ci.key()
    await job.publish(package("core"), repository="acme")
    await operate(hub, removals.remove_package, "acme", "core", "never ours")
    assert (await job.get("/repos/acme/packages/core")).status in (401, 404)
    assert (await ci.exchange(jti="2")).status == 403


async def test_reverting_a_public_package_deletes_its_publishers(hub, mara, ci):
    where = "/api/packages/pub"
    await mara.publish(package("pub"))
    await mara.post(f"{where}/publishers", {"issuer": "ci", "claims": {"repository": "mara/pub"}})
    assert (await mara.delete(f"{where}/releases/1.0.0")).status == 204
    vera = await hub.user("vera")
    await vera.publish(package("pub"))
    assert (await vera.get(f"{where}/publishers")).value == []
