"""One trusted publisher, or one project key, covers several of an organization's names."""

import json

import pytest

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core.audit import OPERATOR
from tests.hexhub.cli.commands import serving
from tests.hexhub.hubs import Person
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.api.ci_jobs import ci as ci
from tests.hexhub.sites.api.trusted_publishers import add_publisher
from tests.hexhub.sites.api.workload_tokens import exchange
from tests.support.locks import mix_lock

SOURCE = "acme/libraries"


@pytest.fixture
async def node(hub):
    async with serving(hub) as node:
        yield node


async def publish(person, target, version="1.0.0", text=""):
    repository, name = target.split("/")
    return (await person.publish(package(name, version, text), repository=repository)).status


async def upload(person, project):
    organization, name = project.split("/")
    path = f"/api/orgs/{organization}/projects/{name}/lock"
    return (await person.put(path, data=mix_lock({}))).status


async def test_a_pattern_creates_packages_only_in_its_organization(hub, mara, ci):
    await hub.organization("acme2", mara)
    assert await publish(mara, "hexpm/acorn") == 201
    await add_publisher(mara, "acme/*", SOURCE)
    job = await ci.key(repository=SOURCE)
    assert await publish(job, "acme/ledger") == 201
    release = "/api/repos/acme/packages/ledger/releases/1.0.0"
    assert (await job.post(f"{release}/docs", data=docs())).status == 201
    assert (await job.get(release)).value["publisher"]["username"] == "acme"
    for target in ("hexpm/fresh", "hexpm/acorn", "acme2/ledger"):
        assert await publish(job, target, "2.0.0") == 401
    assert await upload(job, "acme/shop") == 401
    assert (await job.delete(release)).status == 401
    assert (await ci.exchange(repository="acme/other")).status == 403


@pytest.mark.parametrize("name", ["billing", "billing2_api", "my_billing_api"])
async def test_a_prefix_excludes_other_names(hub, mara, ci, name):
    await add_publisher(mara, "acme/billing_*", SOURCE)
    job = await ci.key(repository=SOURCE)
    assert await publish(job, "acme/billing_api") == 201
    assert await publish(job, f"acme/{name}") == 401
    refused = await exchange(hub, ci.token(repository=SOURCE, jti="2"), f"package:acme/{name}")
    assert refused.value["error"] == "invalid_grant"


async def test_workload_identity_receives_one_package_until_the_removal(hub, mara, ci):
    pattern = await add_publisher(mara, "acme/*", SOURCE)
    other = await add_publisher(mara, "acme/other", SOURCE)
    issued = await exchange(hub, ci.token(repository=SOURCE), "package:acme/ledger")
    job = Person(hub, None, f"Bearer {issued.value['access_token']}")
    assert (await mara.delete(other)).status == 204
    assert await publish(job, "acme/ledger") == 201
    assert await publish(job, "acme/second") == 401
    assert (await mara.delete(pattern)).status == 204
    assert await publish(job, "acme/ledger", "1.1.0") == 401


async def test_a_restricted_event_only_fetches(mara, ci):
    await add_publisher(mara, "acme/*", SOURCE)
    job = await ci.key(repository=SOURCE, event_name="issue_comment")
    refused = await job.publish(package("ledger"), repository="acme")
    assert (refused.status, "can only fetch" in refused.value["message"]) == (401, True)


async def test_only_an_administrator_adds_or_removes_a_pattern(hub, mara, ci, node):
    olaf = await hub.user("olaf")
    await node("org", "member", "add", "acme", "olaf", "--role", "write")
    assert await publish(mara, "acme/core") == 201
    assert (await mara.put("/api/repos/acme/packages/core/owners/olaf", {})).status == 204
    await add_publisher(olaf, "acme/core", "acme/own")
    for pattern in ("*", "core*", "project:*"):
        await add_publisher(olaf, f"acme/{pattern}", SOURCE, 403)
    await add_publisher(await hub.key("acme", "api", organization=True), "acme/*", SOURCE, 403)
    added = await add_publisher(mara, "acme/*", SOURCE)
    assert (await olaf.delete(added)).status == 403
    refused = await olaf.delete(added.replace("*", "core"))
    assert (refused.status, "'acme/*'" in refused.value["message"]) == (404, True)


@pytest.mark.parametrize("target", ["hexpm/*", "acme/*_api", "acme/a**", "acme/A*", "acme/_*"])
async def test_an_invalid_pattern_is_refused(mara, ci, target):
    await add_publisher(mara, target, SOURCE, 422)


@pytest.mark.parametrize(("first", "second"), [("core", "*"), ("*", "core"), ("project:a", "b*")])
async def test_pinned_ids_are_shared_with_a_pattern(mara, ci, first, second):
    pinned = await add_publisher(mara, f"acme/{first}", SOURCE)
    await ci.key(repository=SOURCE)
    await add_publisher(mara, f"acme/{second}", SOURCE)
    assert (await mara.delete(pinned)).status == 204
    assert (await ci.exchange(repository=SOURCE, repository_id="75")).status == 403
    assert (await ci.exchange(repository=SOURCE, jti="2")).status == 200


async def test_a_pattern_inherits_nothing_from_another_organization(hub, mara, ci):
    await hub.organization("beta", mara)
    await add_publisher(mara, "beta/*", SOURCE)
    await ci.key(repository=SOURCE, repository_id="666")
    await add_publisher(mara, "acme/*", SOURCE)
    assert (await ci.exchange(repository=SOURCE)).value["packages"] == ["acme/*"]


async def test_adding_a_pattern_names_the_publishers_that_it_bypasses(mara, ci, node):
    add = ("publisher", "add", "--issuer", "ci", "--claim", "repository=acme/core")
    strict = ("--workflow", "publish.yml", "--environment", "release")
    assert (await node(*add, "acme/billing_*")).err == ""
    assert (await node(*add, "acme/project:*")).err == ""
    assert (await node(*add, "acme/co*", *strict)).err == ""
    warnings = (await node(*add, "acme/*")).err.splitlines()
    assert sorted(each.split(": ")[2].partition(".")[0] for each in warnings) == [
        "acme/core for acme/co*",
        "acme/core for acme/core",
    ]
    assert "publisher remove 'acme/*'" in (await node(*add, "acme/ledger", *strict)).err


async def test_restricting_a_package_names_a_pattern_of_another_source(mara, ci, node):
    await add_publisher(mara, "acme/*", SOURCE)
    add = ("publisher", "add", "--issuer", "ci", "--claim")
    for command in ((*add, "repository=acme/pay"), ("publisher", "only")):
        (warning,) = (await node(*command, "acme/pay")).err.splitlines()
        assert f"also publish acme/pay, through a pattern: {SOURCE} for acme/*" in warning
    assert (await node(*add, f"repository={SOURCE}", "acme/web")).err == ""
    assert (await node("publisher", "only", "acme/web")).err == ""


async def test_hub_yaml_warns_only_about_a_remaining_broader_pattern(mara, ci, node, tmp_path):
    async def apply(target):
        publishers = {target: [{"issuer": "ci", "claims": {"repository": SOURCE}}]}
        (file := tmp_path / "hub.yaml").write_text(
            json.dumps({"organizations": {"acme": {"publishers": publishers}}})
        )
        done = await node("apply", "-f", str(file))
        return done.out + done.err

    assert "warning" not in await apply("bill*")
    narrowed = await apply("billing_*")
    assert ("publisher remove 'acme/bill*'" in narrowed, "no effect" in narrowed) == (True, False)


async def test_approvals_and_immutable_releases_apply(hub, mara, ci, node):
    await add_publisher(mara, "acme/*", "acme/core")
    assert await publish(await ci.key(), "acme/ledger") == 201
    hub.clock.advance(2 * 86400)
    job = await ci.key()
    assert await publish(job, "acme/ledger", text="changed") == 422
    rules = {"approvals": 1}
    await hub.hub.store.transact(
        publishing_rules.change, OPERATOR, "acme", "", rules, hub.hub.now()
    )
    staged = await job.publish(package("second"), repository="acme")
    assert staged.value["status"] == "staged"
    assert "Too few users can approve" in staged.headers["x-hex-message"]


async def test_the_creator_of_a_pattern_is_accountable_beside_a_named_publisher(
    hub, mara, ci, node
):
    olaf = await hub.user("olaf")
    await node("org", "member", "add", "acme", "olaf", "--role", "admin")
    await add_publisher(olaf, "acme/*", "acme/core")
    await node("org", "publishing", "acme", "--approvals", "1")
    staged = await (await ci.key()).publish(package("core"), repository="acme")
    assert "eligible: 0" in staged.headers["x-hex-message"]


async def test_a_pattern_satisfies_a_required_publisher(mara, ci, node):
    assert await publish(mara, "acme/ledger") == 201
    id = (await add_publisher(mara, "acme/*", SOURCE)).rpartition("/")[2]
    assert (await node("publisher", "only", "acme/*")).code == 5
    unknown = await node("publisher", "only", "acme/ledgr")
    assert (unknown.code, "first publish it" in unknown.err) == (3, True)
    restricted = await node("publisher", "only", "acme/ledger")
    assert (restricted.code, restricted.err) == (0, "")
    assert await publish(mara, "acme/ledger", "1.1.0") == 403
    assert await publish(await ci.key(repository=SOURCE), "acme/ledger", "1.1.0") == 201
    removed = await node("publisher", "remove", "acme/*", id)
    assert "acme/ledger accepts releases only from trusted publishers" in removed.err


async def test_reports_show_a_pattern(hub, mara, ci, node, tmp_path):
    olaf = await hub.user("olaf")
    await node("org", "member", "add", "acme", "olaf", "--role", "admin")
    await add_publisher(olaf, "acme/c*", SOURCE)
    await add_publisher(mara, "acme/project:*", SOURCE)

    async def listed(target):
        done = await node("publisher", "list", target, "--json")
        return sorted(row["package"] for row in json.loads(done.out))

    assert await listed("acme/core") == await listed("acme/*") == ["c*", "core"]
    assert await listed("acme/ledger") == []
    assert await listed("project:acme/shop") == ["project:*"]
    assert "acme/c*" in (await node("publisher", "list", "acme/core")).out
    of_api = await mara.get("/api/repos/acme/packages/core/publishers")
    assert [row["package"] for row in of_api.value] == ["core", "c*"]
    (file := tmp_path / "hub.yaml").write_text((await node("export")).out)
    assert "c*:" in file.read_text()
    assert (await node("apply", "-f", str(file), "--dry-run", "--exit-code")).code == 0
    offboarded = await node("org", "member", "remove", "acme", "olaf")
    assert "hexhub publisher remove 'acme/c*'" in offboarded.err + offboarded.out


async def test_hub_yaml_replaces_named_publishers_with_a_pattern(mara, ci, node, tmp_path):
    async def apply(*targets):
        entry = [{"issuer": "ci", "claims": {"repository": SOURCE}}]
        organization = {"publishers": dict.fromkeys(targets, entry)}
        (file := tmp_path / "hub.yaml").write_text(
            json.dumps({"organizations": {"acme": organization}})
        )
        assert (await node("apply", "-f", str(file), "--prune")).code == 0

    await apply("ledger", "web")
    await ci.key(repository=SOURCE)
    await apply("*")
    assert (await ci.exchange(repository=SOURCE, repository_id="75")).status == 403
    assert (await ci.exchange(repository=SOURCE, jti="2")).value["packages"] == ["acme/*"]


async def test_a_moved_package_changes_patterns(hub, mara, ci, node):
    await hub.organization("beta", mara)
    await add_publisher(mara, "acme/*", SOURCE)
    await add_publisher(mara, "beta/*", "beta/libraries")
    job = await ci.key(repository=SOURCE)
    assert await publish(job, "acme/ledger") == 201
    moved = await node("package", "move", "acme/ledger", "beta")
    assert f"{SOURCE} of acme/*" in moved.out
    assert "beta/libraries" in moved.out
    assert f"Jobs of {SOURCE} can create acme/ledger again" in moved.err
    assert await publish(job, "beta/ledger", "1.1.0") == 401
    assert await publish(job, "acme/second") == 201


@pytest.mark.parametrize("credential", ["key", "job"])
async def test_a_project_pattern_only_uploads_lock_files(hub, mara, ci, credential):
    await hub.organization("acme2", mara)
    if credential == "key":
        client = await hub.key("mara", "project:acme/*")
    else:
        await add_publisher(mara, "acme/project:*", SOURCE)
        client = await ci.key(repository=SOURCE)
    assert [await upload(client, f"acme/{name}") for name in ("shop", "Blog.v2")] == [200, 200]
    assert (await client.get("/api/orgs/acme/projects/shop")).status == 200
    assert await upload(client, "acme2/shop") == 401
    assert await publish(client, "acme/shop") == 401
    assert (await client.delete("/api/orgs/acme/projects/shop")).status == 401
    assert (await client.get("/api/orgs/acme/accepted-advisories")).status == 401


async def test_a_project_prefix_excludes_other_projects(hub, ci, node):
    created = await node(
        "key", "create", "locks", "--org", "acme", "--permission", "project:acme/shop_*"
    )
    key = Person(hub, "acme", created.out.strip())
    assert [await upload(key, f"acme/{name}") for name in ("shop_eu", "shop")] == [200, 401]
    for resource in ("*/*", "acme/*a", "acme/"):
        done = await node(
            "key", "create", "k", "--org", "acme", "--permission", f"project:{resource}"
        )
        assert done.code == 5
