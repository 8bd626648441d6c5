"""`apply --prune` does exactly what its plan shows, also on a hub that was configured by hand."""

import json

import pytest
from msgspec.structs import replace

from hexhub.actions.hub_config import hub_config as service
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.domain.rules import upstream_names
from hexhub.domain.trusted_publishing import config_values, publishers
from hexhub.errors import Invalid
from hexhub.formats.configuration import hub_config_file
from hexhub.schema import AppliedPart
from tests.hexhub.actions.hub_config.random_configs import (
    Choices,
    without_authority,
    without_secrets,
)
from tests.hexhub.cli.commands import operated

ACME = "organizations: {acme: {members: {mara: admin}, %s}}"


async def apply(hub, *texts, **options):
    files = [hub_config_file.read(text, secrets=True) for text in texts]
    return (await service.apply(hub.hub, OPERATOR, files, hub.hub.now(), **options))[0]


def state(hub):
    with hub.hub.store.view() as view:
        kinds = config_items.KINDS
        return {
            (kind.word, name): without_authority(value)
            for kind in kinds
            for name, value in kind.there(view)
        }


async def configure_manually(hub, text):
    """Configure the hub without leaving anything managed."""
    await apply(hub, text)
    await hub.hub.store.transact(lambda tx: [tx.delete(row) for row in list(tx.scan(AppliedPart))])


def predicted(before, plan):
    after = dict(before)
    for change in plan:
        old = change.name
        if (change.kind, change.sign) == ("publisher", "~"):
            old = (*old[:2], config_values.identity(change.before))
        if change.sign != "+":
            assert after.pop((change.kind, old)) == without_authority(change.before)
        if change.sign != "-":
            after[change.kind, change.name] = without_authority(without_secrets(change.after))
    return after


@pytest.mark.release
@pytest.mark.parametrize("seed", range(6))
async def test_the_plan_equals_the_effect(hub, seed):
    for name in ("mara", "tomas"):
        await hub.user(name)
    choices = Choices(seed)
    for _ in range(seed % 3):
        await configure_manually(hub, json.dumps(choices.hub()))
    unmanaged = state(hub)
    for _ in range(12):
        text, before = json.dumps(choices.hub()), state(hub)
        plan = await apply(hub, text, prune=True, plan=True)
        assert state(hub) == before
        assert await apply(hub, text, prune=True) == plan
        after = state(hub)
        assert after == predicted(before, plan)

        wanted = hub_config.collect_items([hub_config_file.read(text, secrets=True)], hub.hub.now())
        named = {(kind, name) for kind, items in wanted.items() for name in items}
        unmanaged = {key: value for key, value in unmanaged.items() if key not in named}
        assert {key: value for key, value in after.items() if key not in named} == unmanaged
        assert await apply(hub, text, prune=True) == []


async def test_the_first_administrator_is_pruned(hub):
    for name in ("joan", "mara"):
        await hub.user(name)
    await apply(hub, "organizations: {Acme: {members: {joan: Admin, mara: admin}}}")
    (change,) = await apply(hub, ACME % "", prune=True)
    assert (change.sign, change.name) == ("-", ("acme", "joan"))


@pytest.mark.extended
async def test_more_items_than_one_transaction_holds_are_adopted(hub):
    names, now = [f"team_{n}" for n in range(hub_config.CHANGES_MAX + 150)], hub.hub.now()
    await hub.hub.store.transact(
        lambda tx: [upstream_names.reserve(tx, OPERATOR, name, now) for name in names]
    )
    assert await apply(hub, json.dumps({"reserved_names": names})) == []
    assert len(await apply(hub, "reserved_names: [team_0]", prune=True)) == len(names) - 1


async def test_an_empty_file_never_prunes(hub):
    await apply(hub, "rules: [deny oak]")
    before = state(hub)
    for texts in ([], [""], ["# none\n---\n"], ["{}"], ["rules: []"], ["", "rules: [deny elm]"]):
        with pytest.raises(Invalid, match="is empty"):
            await apply(hub, *texts, prune=True)
    assert state(hub) == before


async def test_default_values_are_no_change(hub):
    text = ACME % "publishing: {approvals: 0}, packages: {core: {trusted_only: no, approvals: 0}}"
    await apply(hub, text)
    assert await apply(hub, text) == []


@pytest.mark.parametrize("prune", [False, True])
async def test_an_edited_publisher_keeps_its_pinned_ids(hub, prune):
    def stored():
        with hub.hub.store.view() as view:
            return publishers.of_package(view, "acme", "core")

    text, pins = (
        ACME % "publishers: {core: [{claims: {repository: %s}, %s}]}",
        {"repository_id": "1"},
    )
    await apply(hub, text % ("acme/core", ""))
    pinned = replace(stored()[0], pinned=pins)
    await hub.hub.store.transact(lambda tx: tx.put(pinned))
    (change,) = await apply(hub, text % ("Acme/core", "environment: release"), prune=prune)
    assert change.sign == "~"
    assert [(row.environment, row.pinned) for row in stored()] == [("release", pins)]
    await apply(hub, text % ("acme/other", ""), prune=True)
    assert [row.pinned for row in stored()] == [{}]


async def test_pruning_an_issuer_does_not_delete_unmanaged_publishers(hub):
    issuer = "issuers: {ci: {url: 'https://ci.example.org', kind: forgejo}}\n"
    await configure_manually(
        hub, issuer + "publishers: {core: [{issuer: ci, claims: {repository: a/b}}]}"
    )
    await apply(hub, issuer)
    with pytest.raises(Invalid, match="hexpm/core uses this issuer"):
        await apply(hub, "rules: [deny oak]", prune=True)


async def test_an_unchanged_apply_is_quiet_and_a_deletion_names_its_entries(tmp_path):
    (file := tmp_path / "hub.yaml").write_text("organizations: {acme: {members: {alex: admin}}}")
    async with operated(tmp_path / "hub") as node:
        await node.hub.organization("acme", await node.hub.user("mara"))
        await node.hub.user("alex")
        options = ((), (), ("--prune",), ("--plan",))
        runs = [await node("apply", "-f", str(file), *more) for more in options]
        assert ["Unmanaged" in each.err for each in runs] == [True, False, True, True]
        assert "still lists alex in acme" in (await node("user", "delete", "alex", "--yes")).err
