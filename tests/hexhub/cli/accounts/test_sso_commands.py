"""`hexhub sso`: group mappings and deprovisioning status."""

from __future__ import annotations

import json
from pathlib import Path

from hexhub.domain.accounts import organizations, suspension, users
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import identities
from hexhub.domain.sso.group_roles import OIDC
from hexhub.schema import ScimUser
from hexhub.services.sso import sso_group_roles
from tests.hexhub.cli.commands import operated
from tests.support import provider as providers


async def test_a_group_is_mapped_listed_and_removed(tmp_path: Path, transport: str) -> None:
    async with operated(tmp_path, transport) as node:
        hub = node.hub.hub
        await node.hub.user("nils")
        await node.hub.organization("acme", await node.hub.user("mara"))
        await sso_group_roles.apply(hub.store, "nils", ["/dev: Köln", "ops"], OIDC, hub.now())

        def role() -> str | None:
            with hub.store.view() as view:
                return organizations.role_of(view, "acme", "nils")

        def admin() -> bool:
            with hub.store.view() as view:
                return users.find(view, "nils").admin

        created = await node("sso", "map", "/dev: Köln", "acme:write")
        assert created.out == "/dev: Köln grants acme:write; permissions changed for 1 user\n", (
            created
        )
        assert role() == "write"
        created = await node("sso", "map", "ops", "--admin")
        assert (created.code, admin()) == (0, True), created
        again = await node("sso", "map", "ops", "--admin")
        assert "permissions changed for 0 users" in again.out
        listed = json.loads((await node("sso", "list", "--json")).out)
        assert [(row["group"], row["permission"]) for row in listed] == [
            ("/dev: Köln", "acme:write"),
            ("ops", "admin"),
        ]
        assert "acme:write" in (await node("sso", "list")).out

        assert (await node("sso", "remove", "/dev: Köln", "acme:read")).code == 3
        assert role() == "write"
        gone = await node("sso", "remove", "/dev: Köln", "acme:write")
        assert (gone.code, role()) == (0, None), gone
        assert (await node("sso", "remove", "ops")).code == 0
        assert not admin()
        assert json.loads((await node("sso", "list", "--json")).out) == []


async def test_an_invalid_group_mapping_is_reported_with_its_exit_code(
    tmp_path: Path, transport: str
) -> None:
    async with operated(tmp_path, transport) as node:
        for words, code, message in (
            (("map", "dev"), 2, "acme:write, or --admin"),
            (("map", "dev", "acme:write", "--admin"), 2, "either"),
            (("map", "dev", "acme"), 5, "expected ORGANIZATION:read"),
            (("map", "dev", "acme:write"), 5, "there is no organization acme"),
            (("map", " ", "--admin"), 5, "blank"),
            (("remove", "dev"), 3, "the group dev has no such mapping"),
        ):
            output = await node("sso", *words)
            assert (output.code, message in output.err) == (code, True), (words, output)


async def test_sso_map_handles_users_with_a_thousand_groups(tmp_path: Path, transport: str) -> None:
    """A transaction has a greatest size, which the names of some people's groups exceed together."""
    async with operated(tmp_path, transport) as node:
        hub = node.hub.hub
        await node.hub.organization("acme", await node.hub.user("mara"))
        people = {}
        for number in range(10):
            people[f"person{number}"] = ["dev", *(f"{n:04}{'x' * 200}" for n in range(1_000))]
            await node.hub.user(f"person{number}")
        assert await sso_group_roles.apply_to_each(hub.store, people, OIDC, hub.now()) == {}
        assert "10 users" in (await node("sso", "map", "dev", "acme:read")).out


async def test_status_and_doctor_list_the_gaps_in_deprovisioning(tmp_path, transport):
    async with (
        providers.providing() as acme,
        operated(tmp_path, transport, **providers.settings(acme)) as node,
    ):
        store, now = node.hub.hub.store, node.hub.clock.now()
        # The remote administrator has an account without an SSO link.
        initial = (await node("sso", "status")).out
        assert (initial == "No users need attention.\n") == (transport == "socket")
        assert ("remote_admin  not linked to SSO" in initial) == (transport == "http")
        await node.hub.user("mara")
        await node.hub.user("nils")
        await store.transact(identities.link, OPERATOR, "mara", acme.url, "1", "", now)
        await sso_group_roles.apply(store, "nils", ["staff"], "scim", now)
        lena = ScimUser(id="2", user_name="lena", created_at=now, updated_at=now)
        await store.transact(lambda tx: tx.put(lena))
        status, report = (await node("sso", "status")).out, (await node("doctor")).out
        assert "no refresh token is stored" in status
        assert all("HEXHUB_OIDC_PROMPT_CONSENT=true" in text for text in (status, report))
        assert "Users who cannot be re-checked: mara" in report
        assert "SCIM users without a matching account: lena" in report
        assert "Accounts detached from SCIM: nils" in report


async def test_resume_reports_a_remaining_suspension(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        await node.hub.user("mara")
        await node.hub.hub.store.transact(
            suspension.add, OPERATOR, "mara", "scim", node.hub.clock.now()
        )
        await node("user", "suspend", "mara")
        assert "still suspended by scim" in (await node("user", "resume", "mara")).out
