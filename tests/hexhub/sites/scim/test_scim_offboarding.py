"""Every SCIM request that takes access away also offboards the user."""

import pytest

from hexhub.actions.accounts import sso_status
from hexhub.domain.accounts import suspension
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import access_review
from hexhub.domain.sso import group_roles
from tests.hexhub.browser import Browser
from tests.hexhub.grants import bearer, code, exchange, second_factor
from tests.hexhub.packages import package
from tests.hexhub.sites.scim.directory import running_directory

ORG, TARBALL = "/api/orgs/acme", "/repos/acme/tarballs/core-1.0.0.tar"
DEPARTURES = {
    "deactivate": lambda scim, user, group: scim.change(
        f"/Users/{user}", {"op": "replace", "value": {"active": False}}
    ),
    "delete": lambda scim, user, group: scim.send_request("DELETE", f"/Users/{user}"),
    "leave group": lambda scim, user, group: scim.change(
        f"/Groups/{group}", {"op": "remove", "path": f'members[value eq "{user}"]'}
    ),
    "delete group": lambda scim, user, group: scim.send_request("DELETE", f"/Groups/{group}"),
}


@pytest.mark.extended
@pytest.mark.parametrize("departure", DEPARTURES)
async def test_a_departure_cancels_invitations_and_approvals(tmp_path, departure):
    async with running_directory(tmp_path) as scim:
        hub, store = scim.hub, scim.hub.hub.store
        mara = await hub.user("mara")
        await hub.organization("acme", mara)
        await mara.publish(package("core"), repository="acme")
        await store.transact(group_roles.put, OPERATOR, "leads", "acme", "admin", hub.clock.now())
        user = await scim.add("vera", "1")
        group = await scim.group("leads", user)
        vera = await hub.key("vera", "api", "repositories")
        token = bearer(hub, "vera", await exchange(hub, vera, "repositories"))
        await vera.post(f"{ORG}/keys", {"name": "ci"})
        links = [
            (await sender.post(f"{ORG}/invitations", {"email": to, "role": "admin"})).value["link"]
            for sender, to in ((vera, "home@example.net"), (mara, "vera@acme.example"))
        ]
        rules = {"approvals": 2}
        await store.transact(publishing_rules.change, OPERATOR, "acme", "", rules, hub.clock.now())
        await mara.publish(package("core", "1.1.0"), repository="acme")
        otp = {"x-hex-otp": code(hub, await second_factor(hub, "vera"))}
        await vera.post("/api/repos/acme/packages/core/releases/1.1.0/approve", {}, headers=otp)

        async def access():
            answers = [await each.get(TARBALL) for each in (vera, token) * 2]
            answers += [await Browser(hub).get(link.removeprefix(hub.hub.url)) for link in links]
            with store.view() as view:
                approvals = access_review.of_user(view, "vera", hub.clock.now())["approvals"]
            return [response.status for response in answers], len(approvals)

        assert await access() == ([200] * 6, 1)
        assert (await DEPARTURES[departure](scim, user, group)).status == 204
        assert await access() == ([404] * 6, 0)
        log = (await mara.get(f"{ORG}/audit-logs")).value
        reports = [row["params"]["remaining"] for row in log if row["action"] == "user.offboard"]
        assert reports == [['key "ci"']]


async def test_an_account_that_is_active_against_the_directory_is_reported(tmp_path):
    async with running_directory(tmp_path) as scim:
        hub = scim.hub.hub
        await DEPARTURES["deactivate"](scim, await scim.add("vera", "1"), None)
        assert (await sso_status.load(hub)).detached_accounts == []
        await hub.store.transact(suspension.resume, OPERATOR, "vera", hub.now())
        assert [entry.name for entry in (await sso_status.load(hub)).detached_accounts] == ["vera"]
