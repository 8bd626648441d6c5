"""A hub.yaml entry stays with its account when the directory reassigns the email address."""

import pytest
from msgspec.structs import replace

from hexhub.domain.accounts import organizations
from hexhub.domain.hub_config import hub_config
from hexhub.schema import AppliedPart
from tests.hexhub.sites.scim.directory import running_directory

FIRST, SECOND = "olaf@acme.example", "olaf@new.example"


def drop_accounts(tx):
    for row in list(tx.scan(AppliedPart)):
        tx.put(replace(row, account=None))


@pytest.mark.extended
@pytest.mark.parametrize("in_batches", [False, True])
@pytest.mark.parametrize("granted_by_0_5", [False, True])
async def test_an_entry_follows_its_account(tmp_path, monkeypatch, granted_by_0_5, in_batches):
    if in_batches:
        monkeypatch.setattr(hub_config, "CHANGES_MAX", 0)
    async with running_directory(tmp_path) as scim:
        root = await scim.hub.user("root", admin=True, permissions=("admin",))

        async def apply(*entries):
            members = {"root": "admin"} | dict.fromkeys(entries, "write")
            body = {"files": [{"organizations": {"acme": {"members": members}}}], "prune": True}
            assert (await root.put("/api/admin/setup", body)).status == 200
            with scim.hub.hub.store.view() as view:
                return set(organizations.members(view, "acme")) - {"root"}

        await apply(FIRST, "pia@acme.example")
        for name in ("olaf", "pia"):
            change = {
                "op": "replace",
                "path": "emails",
                "value": [{"value": f"{name}@new.example"}],
            }
            await scim.change(f"/Users/{await scim.add(name, name)}", change)
        await scim.add("newcomer", "2", emails=[{"value": FIRST}])
        if granted_by_0_5:
            await scim.hub.hub.store.transact(drop_accounts)
        assert await apply(FIRST) == {"olaf"}
        assert await apply(SECOND) == {"olaf"}
        assert await apply(FIRST) == {"newcomer"}
        assert await apply() == set()
