"""A publisher's stored owner and grantors, through the commands, hub.yaml and a job's requests."""

import json
import re
from functools import partial

import msgspec
import pytest
import yaml

from hexhub.domain.core import change_notices
from hexhub.domain.trusted_publishing import issuers
from hexhub.schema import Publisher
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package
from tests.hexhub.sites.api.ci_jobs import Job, operate
from tests.support.issuer import issuing

ENTRY = {"issuer": "ci", "claims": {"repository": "olaf/side"}, "repositories": ["acme"]}
ADD = "publisher add side --issuer ci --claim repository=olaf/side --fetch acme"
WORKS, CANNOT_FETCH = (201, 200), (201, 404)


class Scene:
    """olaf is a member of acme, and owns the public package side together with vera."""

    def __init__(self, node, ci, folder):
        self.node, self.ci, self.folder, self.runs = node, ci, folder, 0

    async def run(self, line, code=0):
        self.node.hub.clock.advance(1)
        output = await self.node(*line.split())
        assert output.code == code, output.err
        return output

    async def add_as_olaf(self, path="/api/packages/side/publishers"):
        assert (await self.olaf.post(path, ENTRY)).status == 201

    async def row(self, name="side"):
        (row,) = json.loads((await self.run(f"publisher list {name} --json")).out)
        return row

    async def job(self, name="side", repository=None):
        """Return the refusal, or the statuses of a publish and of a fetch from acme."""
        self.runs += 1
        response = await self.ci.exchange(repository="olaf/side", jti=str(self.runs))
        if response.status != 200:
            return response.value["message"]
        key = await self.ci.key(repository="olaf/side", jti=f"{self.runs}b")
        options = {"repository": repository} if repository else {}
        published = await key.publish(package(name, f"1.1.{self.runs}"), **options)
        return published.status, (await key.get("/repos/acme/tarballs/core-1.0.0.tar")).status

    async def export(self):
        return yaml.safe_load((await self.run("export")).out)

    async def apply(self, file, options="", code=0):
        (self.folder / "hub.yaml").write_text(json.dumps(file))
        return await self.run(f"apply -f {self.folder}/hub.yaml {options}", code)


@pytest.fixture
async def scene(tmp_path):
    async with operated(tmp_path / "hub") as node, issuing() as issuer:
        hub, scene = node.hub, Scene(node, Job(node.hub, issuer), tmp_path)
        mara, scene.olaf = await hub.user("mara"), await hub.user("olaf")
        scene.mara, scene.vera = mara, await hub.user("vera")
        await hub.organization("acme", mara, olaf="write")
        await mara.publish(package("core"), repository="acme")
        await scene.olaf.publish(package("side"))
        await scene.olaf.put("/api/packages/side/owners/vera", {"level": "full"})
        await operate(hub, issuers.add, "ci", issuer.url, "github")
        yield scene
        assert not hub.faults
        assert not hub.undocumented()


def command_in(text):
    return re.search(r"hexhub (publisher reassign [^`\n]+)", text)[1]


async def test_the_output_names_the_owner_and_only_an_administrator_chooses_it(scene):
    assert "acting for olaf" in (await scene.run(ADD)).out
    assert "acting for vera" in (await scene.run(f"{ADD} --owner vera")).out
    assert "mara is not a full owner" in (await scene.run(f"{ADD} --owner mara", 5)).err
    private = "publisher add acme/core --issuer ci --claim repository=a/b --owner mara"
    assert "acts for acme" in (await scene.run(private, 5)).err
    named = await scene.olaf.post("/api/packages/side/publishers", ENTRY | {"owner": "vera"})
    assert named.status == 403
    await scene.run("user suspend olaf")
    assert "acting for vera" in (await scene.run(ADD)).out


async def test_the_command_in_the_refusal_restarts_a_publisher_with_its_pins(scene):
    await scene.add_as_olaf()
    assert await scene.job() == WORKS
    await scene.run("user suspend olaf")
    await scene.run("package add-owner hexpm/side mara")
    refusal = await scene.job()
    assert "acts for olaf, who is suspended" in refusal
    restarted = await scene.run(command_in(refusal))
    assert (restarted.out.split()[-1], restarted.err) == ("mara", "")
    assert (await scene.ci.exchange(repository="olaf/side", repository_id="75")).status == 403
    assert await scene.job() == WORKS


@pytest.mark.parametrize(
    "line", ["package remove-owner hexpm/side olaf", "user suspend olaf", "user delete olaf --yes"]
)
async def test_losing_an_owner_names_every_publisher_of_the_package(scene, line):
    await scene.run(ADD)
    await scene.run("publisher add side --issuer ci --claim repository=vera/side --owner vera")
    printed = (await scene.run(line)).err
    assert printed.count("olaf/side for hexpm/side cannot publish: it acts for olaf") == 1
    assert printed.count("vera/side for hexpm/side keeps working, because it acts for vera") == 1
    await scene.run(command_in(printed))
    assert await scene.job() == WORKS


@pytest.mark.parametrize("role", ["admin", "write"])
async def test_a_transfer_keeps_only_the_publisher_of_an_administrator(scene, role):
    await scene.add_as_olaf()
    await scene.run(f"org member role acme olaf {role}")
    assert (
        await scene.olaf.put("/api/packages/side/owners/acme", {"transfer": True})
    ).status == 204
    await scene.run("org member role acme olaf admin")
    row = await scene.row()
    assert (
        row["owner"] == row["grantors"]["acme"] == ("org:acme" if role == "admin" else "user:olaf")
    )
    assert (await scene.job() == WORKS) == (role == "admin")


@pytest.mark.parametrize(
    ("user", "query", "owner"),
    [
        ("olaf", "", "user:olaf"),
        ("olaf", "?owner=acme", "org:acme"),
        ("vera", "?owner=acme", "org:acme"),
    ],
)
async def test_the_first_release_sets_the_owner(scene, user, query, owner):
    assert (await scene.apply({"publishers": {"fresh": [ENTRY]}})).err.count("publisher ") == 0
    assert (await scene.row("fresh"))["owner"] is None
    assert (
        await getattr(scene, user).post(f"/api/publish{query}", data=package("fresh"))
    ).status == 201
    assert (await scene.row("fresh"))["owner"] == owner
    assert await scene.job("fresh") == WORKS


async def test_a_grant_is_listed_for_its_grantor_and_a_revocation_outlasts_an_apply(scene):
    await scene.add_as_olaf()
    file, running = await scene.export(), await scene.ci.key(repository="olaf/side")
    assert (await running.get("/repos/acme/tarballs/core-1.0.0.tar")).status == 200
    grants = json.loads((await scene.run("user access olaf --json")).out)["grants"]
    (grant,) = (each for each in grants if each["kind"] == "fetch access")
    await scene.run(grant["command"].removeprefix("hexhub "))
    assert (await running.get("/repos/acme/tarballs/core-1.0.0.tar")).status == 404
    printed = (await scene.apply(file)).err
    assert await scene.job() == CANNOT_FETCH
    await scene.run(command_in(printed))
    assert await scene.job() == WORKS


@pytest.mark.parametrize("edit", [{}, {"environment": "release"}], ids=["unchanged", "edited"])
async def test_an_apply_reports_a_stopped_publisher_and_does_not_restart_it(scene, edit):
    await scene.add_as_olaf()
    assert "publisher" not in (await scene.apply({"publishers": {"side": [ENTRY]}})).err
    await scene.run("user suspend olaf")
    for options in ("--plan", ""):
        printed = (await scene.apply({"publishers": {"side": [ENTRY | edit]}}, options)).err
        assert "acts for olaf, who is suspended" in printed
        assert "hexhub publisher remove hexpm/side" in printed
    assert "suspended" in await scene.job()
    await scene.run(command_in(printed))
    assert await scene.job() == WORKS


async def test_an_outdated_export_does_not_undo_a_reassignment(scene):
    await scene.add_as_olaf()
    file = await scene.export()
    await scene.run(f"publisher reassign side {(await scene.row())['id']} --owner vera")
    assert "differs from its entry: it acts for user:vera" in (await scene.apply(file)).err
    assert (await scene.row())["owner"] == "user:vera"


async def test_a_removed_publisher_returns_only_with_named_accounts_that_have_access(scene):
    await scene.add_as_olaf()
    (entry,) = (await scene.export())["publishers"]["side"]
    assert entry == ENTRY | {"owner": "user:olaf", "grantors": {"acme": "user:olaf"}}
    await scene.run(f"publisher remove side {(await scene.row())['id']}")

    async def check_skipped(given, reason):
        for options in ("--plan --exit-code", ""):
            output = await scene.apply({"publishers": {"side": [given]}}, options)
            assert (output.out, reason in output.err) == ("nothing to change\n", True), output.err
        assert "no publisher" in await scene.job()

    await check_skipped(ENTRY, "does not name its `owner` and all `grantors`")
    await check_skipped(entry | {"grantors": {"acme": "user:vera"}}, "vera, who is not a member")
    await scene.run("user suspend olaf")
    await check_skipped(entry, "its owner olaf is suspended")
    others = {"owner": "vera", "grantors": {"acme": "operator"}}
    await check_skipped(entry | others, "its creator olaf no longer has access")
    await scene.run("user resume olaf")
    await scene.apply({"publishers": {"side": [entry]}})
    assert await scene.job() == WORKS
    await scene.run("user suspend olaf")
    assert "suspended" in await scene.job()


async def test_identical_publishers_export_as_the_one_that_works(scene):
    await scene.add_as_olaf()
    await scene.run("user suspend olaf")
    await scene.run(ADD)
    file = await scene.export()
    assert [each["owner"] for each in file["publishers"]["side"]] == ["user:vera"]
    assert "publisher" not in (await scene.apply(file)).err


@pytest.mark.parametrize(
    "fields",
    [
        {"owner": "a b"},
        {"owner": "x" * 600},
        {"grantors": {"beta": "operator"}},
        {"grantors": {"acme": "org:beta"}},
        {"grantors": {"acme": "olaf"}},
    ],
)
async def test_an_invalid_owner_or_grantor_is_refused(scene, fields):
    refused = await scene.apply({"publishers": {"side": [ENTRY | fields]}}, code=5)
    assert next(iter(fields)) in refused.err


async def test_an_edit_gives_no_fetch_access_to_a_publisher_that_has_none(scene):
    await scene.run("publisher add side --issuer ci --claim repository=olaf/side")
    await scene.run("package move hexpm/side acme")
    entry = {"issuer": "ci", "claims": ENTRY["claims"]}
    for each in (entry, entry | {"environment": "release"}):
        await scene.apply({"organizations": {"acme": {"publishers": {"side": [each]}}}})
    row = await scene.row("acme/side")
    assert (row["environment"], row["repositories"]) == ("release", [])


SIDE = {"publishers": {"side": [ENTRY]}}


@pytest.mark.parametrize(
    ("line", "file"),
    [
        ("apply -f {folder}/empty.yaml --prune", SIDE),
        ("publisher remove side {id}", {"publishers": {"side": [ENTRY | {"workflow": "ci.yml"}]}}),
        ("package move hexpm/side acme", {"organizations": {"acme": SIDE}}),
    ],
    ids=["pruned", "removed and edited", "dropped by a move"],
)
async def test_a_stopped_publisher_that_is_deleted_does_not_return_with_an_entry(scene, line, file):
    await scene.add_as_olaf()
    await scene.apply(SIDE)
    await scene.run("user suspend olaf")
    (scene.folder / "empty.yaml").write_text("organizations: {acme: }")
    await scene.run(line.format(folder=scene.folder, id=(await scene.row())["id"]))
    assert "Skipped the removed publisher olaf/side" in (await scene.apply(file)).err
    assert "no publisher" in await scene.job()


async def test_a_publisher_that_was_deleted_with_its_issuer_does_not_return(scene):
    await scene.add_as_olaf()
    file = SIDE | {"issuers": (await scene.export())["issuers"]}
    await scene.run("user suspend olaf")
    await scene.run("issuer remove ci")
    assert "Skipped the removed publisher olaf/side" in (await scene.apply(file)).err
    assert "no publisher" in await scene.job()


async def test_a_working_publisher_returns_after_a_prune(scene):
    await scene.apply(SIDE)
    await scene.run("user suspend olaf")
    edited = {"publishers": {"side": [ENTRY | {"workflow": "ci.yml"}]}}
    await scene.apply(edited)
    await scene.apply(SIDE)
    await scene.run("user resume olaf")
    await scene.apply({"organizations": {"acme": None}}, "--prune")
    assert "no publisher" in await scene.job()
    await scene.apply(SIDE)
    assert await scene.job() == WORKS


async def test_an_earlier_file_does_not_renew_an_ended_grant_that_an_edit_dropped(scene):
    await scene.add_as_olaf()
    await scene.apply(SIDE)
    await scene.run("org member remove acme olaf")
    await scene.apply({"publishers": {"side": [ENTRY | {"repositories": None}]}})
    printed = (await scene.apply(SIDE)).err
    assert await scene.job() == CANNOT_FETCH
    await scene.run(command_in(printed))
    assert await scene.job() == WORKS


async def test_an_entry_can_return_beside_its_edited_version(scene):
    edited = ENTRY | {"workflow": "ci.yml"}
    for entries in ([ENTRY], [edited], [edited, ENTRY]):
        assert "publisher" not in (await scene.apply({"publishers": {"side": entries}})).err
    assert await scene.job() == WORKS


async def test_an_entry_can_return_after_its_edited_version_was_pruned(scene):
    for entries in ([ENTRY], [ENTRY | {"workflow": "ci.yml"}], [], [ENTRY]):
        file = {"publishers": {"side": entries} if entries else {}, "reserved_names": ["x_*"]}
        assert "publisher" not in (await scene.apply(file, "--prune")).err
    assert await scene.job() == WORKS


async def test_a_suspension_names_a_grant_for_a_publisher_that_another_account_added(scene):
    await scene.apply(
        {"publishers": {"side": [ENTRY | {"owner": "vera", "grantors": {"acme": "user:mara"}}]}}
    )
    printed = (await scene.run("user suspend mara")).err
    assert "cannot fetch from acme: its access comes from mara, who is suspended" in printed
    await scene.run(command_in(printed))
    assert await scene.job() == WORKS


async def test_removing_a_member_names_their_publisher_that_can_still_fetch(scene):
    await scene.run(ADD)
    printed = (await scene.run("org member remove acme olaf")).err
    assert "olaf/side for hexpm/side acts for olaf, and can still fetch from acme" in printed
    await scene.run(re.search(r"hexhub (publisher revoke .+)", printed)[1])
    assert await scene.job() == CANNOT_FETCH


async def test_a_job_with_another_working_publisher_learns_why_one_is_stopped(scene):
    await scene.add_as_olaf()
    await scene.run("publisher add acme/core --issuer ci --claim repository=olaf/side")
    await scene.run("publisher add acme/core --issuer ci --claim repository=acme/core")
    await scene.run("user suspend olaf")
    key = await scene.ci.key(repository="olaf/side", jti="own")
    refused = await key.publish(package("side", "2.0.0"))
    assert refused.status == 401
    assert "acts for olaf, who is suspended" in refused.value["message"]
    other = await scene.ci.key(repository="acme/core", jti="other")
    assert "olaf" not in (await other.publish(package("side", "2.0.0"))).value["message"]
    await scene.run(command_in(refused.value["message"]))
    assert await scene.job() == WORKS


@pytest.mark.parametrize("is_member", [False, True])
async def test_a_repeated_addition_leaves_no_publisher_that_outlives_the_first(scene, is_member):
    add = scene.add_as_olaf if is_member else partial(scene.run, ADD)
    await add()
    assert await scene.job() == WORKS
    first = await scene.row()
    scene.node.hub.clock.advance(1)
    await add()
    assert await scene.row() == first
    assert not (await scene.run(f"publisher revoke side {first['id']} --fetch acme")).err
    assert await scene.job() == CANNOT_FETCH
    assert not (await scene.run(f"publisher remove side {first['id']}")).err
    assert await scene.job() == "no publisher for olaf/side"


async def test_a_revocation_names_another_users_publisher_for_the_same_jobs(scene):
    await scene.add_as_olaf()
    first = await scene.row()
    await scene.run(ADD)
    printed = (await scene.run(f"publisher revoke side {first['id']} --fetch acme")).err
    assert printed.startswith("note: The same jobs still have access")
    assert await scene.job() == WORKS
    assert not (await scene.run(re.search(r"hexhub (publisher revoke .+)", printed)[1])).err
    assert await scene.job() == CANNOT_FETCH


@pytest.mark.parametrize("more", ["", "--environment release"])
async def test_another_publisher_for_a_source_inherits_its_pinned_ids(scene, more):
    await scene.add_as_olaf()
    assert await scene.job() == WORKS
    await scene.run(f"{ADD} {more}")
    recreated = partial(scene.ci.exchange, repository="olaf/side", repository_id="75")
    assert "name was reassigned" in (await recreated()).value["message"]
    for row in json.loads((await scene.run("publisher list side --json")).out):
        await scene.run(f"publisher remove side {row['id']}")
    await scene.run(ADD)
    assert (await recreated()).status == 200


@pytest.mark.parametrize("state", ["used one removed", "stored without IDs"])
async def test_an_unused_publisher_shares_the_ids_that_another_one_pinned(scene, state):
    await scene.run(ADD)
    used = await scene.row()
    await scene.run(f"{ADD} --environment staging")
    assert await scene.job() == WORKS

    def unpin(tx, _origin, _now):  # as 0.11.0 stores it
        _, unused = tx.scan(Publisher, "hexpm", "side")
        tx.put(msgspec.structs.replace(unused, pinned={}))

    if state == "used one removed":
        await scene.run(f"publisher remove side {used['id']}")
    else:
        await operate(scene.node.hub, unpin)
    staging = partial(scene.ci.exchange, repository="olaf/side", environment="staging")
    assert (await staging(repository_id="75")).status == 403
    assert (await staging()).status == 200


async def test_a_recreated_repository_gets_the_remedy_instead_of_a_publishers_terms(scene):
    await scene.run(f"{ADD} --environment staging")
    job = partial(scene.ci.exchange, repository="olaf/side")
    assert (await job(environment="staging")).status == 200
    message = (await job(environment="other", repository_id="75")).value["message"]
    assert "name was reassigned" in message
    assert "staging" not in message


async def test_the_remedy_for_a_recreated_repository_covers_all_of_its_packages(scene):
    additions = {name: ADD.replace("add side", f"add {name}") for name in ("side", "acme/core")}
    for line in additions.values():
        await scene.run(line)
    assert await scene.job() == WORKS
    recreated = {"repository": "olaf/side", "repository_id": "75"}
    assert "in every package and project" in (await scene.ci.exchange(**recreated)).value["message"]
    for name, line in additions.items():
        await scene.run(f"publisher remove {name} {(await scene.row(name))['id']}")
        await scene.run(line)
    key = await scene.ci.key(**recreated)
    assert (await key.publish(package("side", "2.0.0"))).status == 201
    assert (await key.publish(package("core", "2.0.0"), repository="acme")).status == 201


async def test_a_job_pins_the_unused_publisher_of_another_package(scene):
    await scene.run(ADD)
    await scene.run(f"{ADD.replace('add side', 'add acme/core')} --environment staging")
    assert await scene.job() == WORKS
    staging = partial(scene.ci.exchange, repository="olaf/side", environment="staging")
    assert (await staging(repository_id="75")).status == 403
    assert (await staging()).status == 200


@pytest.mark.parametrize(
    "other", [f"{ADD} --environment release", ADD.replace("add side", "add acme/core")]
)
async def test_a_revocation_names_a_stricter_publisher_and_that_of_another_package(scene, other):
    await scene.run(f"{ADD} --claim ref=refs/tags/v1.0.0")
    first = await scene.row()
    await scene.run(other)
    await scene.run(f"{ADD} --claim ref=refs/heads/main")
    printed = (await scene.run(f"publisher revoke side {first['id']} --fetch acme")).err
    (command,) = re.findall(r"^warning: .* hexhub (publisher revoke .+)", printed, re.MULTILINE)
    assert await scene.job() == WORKS
    await scene.run(command)
    assert await scene.job() == CANNOT_FETCH


async def test_only_administrators_learn_of_another_packages_publisher(scene):
    await scene.run(ADD.replace("add side", "add acme/core"))
    await scene.add_as_olaf()
    removed = await scene.olaf.delete(f"/api/packages/side/publishers/{(await scene.row())['id']}")
    assert (removed.status, removed.headers.get("x-hex-message")) == (204, None)
    await scene.run(ADD)
    printed = (await scene.run(f"publisher remove side {(await scene.row())['id']}")).err
    assert printed.startswith("note: The same jobs still fetch from acme through another publisher")


async def test_a_move_drops_the_operators_publisher_for_a_former_member(scene):
    await scene.run(ADD)
    assert await scene.job() == WORKS
    await scene.run("org member remove acme olaf")
    moved = await scene.run("package move hexpm/side acme")
    assert "Not moved: publisher olaf/side" in moved.out
    assert "no publisher" in await scene.job()


async def test_removing_a_member_names_the_publisher_of_their_moved_package(scene):
    await scene.run(ADD)
    await scene.run("package move hexpm/side acme")
    removed = await scene.run("org member remove acme olaf")
    assert "olaf/side" in removed.err
    assert "keeps working, because it acts for acme" in removed.err


async def test_a_move_names_the_fetch_access_that_it_ends(scene):
    await scene.run(ADD)
    await scene.run("package move hexpm/side acme")
    await scene.run("org create platform --admin mara")
    moved = await scene.run("package move acme/side platform")
    assert "access of publisher olaf/side to acme" in moved.out


async def test_a_demotion_names_the_publisher_that_it_stops(scene):
    hub = scene.node.hub
    ada = await hub.user("ada", admin=True, permissions=("admin",))
    await hub.user("root", admin=True)
    entry = {"issuer": "ci", "claims": ENTRY["claims"], "repositories": ["acme"]}
    assert (await ada.post("/api/admin/publishers/hexpm/side", entry)).status == 201
    assert (await scene.run("user admin root --remove")).err == ""
    await scene.run("user admin root")
    demoted = await scene.run("user admin ada --remove")
    assert "cannot fetch from acme: its access comes from ada, who is not a member" in demoted.err


async def test_a_long_report_starts_with_all_remaining_access(scene, monkeypatch):
    monkeypatch.setattr(change_notices, "REPORT_SIZE_MAX", 500)
    for number in range(5):
        await scene.run(f"{ADD} --environment stage{number}")
    for number in range(8):
        body = {"name": f"ci{number}", "permissions": [{"domain": "repositories"}]}
        assert (await scene.olaf.post("/api/orgs/acme/keys", body)).status == 201
    lines = (await scene.run("user suspend olaf")).err.splitlines()
    assert all(f"still active: key ci{number}" in lines[number] for number in range(8))
    assert lines[-1].endswith("list the stopped publishers with: hexhub doctor")
