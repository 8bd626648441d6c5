"""A member that inherits no group must not accept a removal that should suspend the user."""

import pytest

from hexhub.domain.core import scim_token
from hexhub.domain.core.audit import OPERATOR
from tests.hexhub.node.unequal_members import configure, three_members
from tests.hexhub.sites.scim.directory import TOKEN, Directory
from tests.support import provider as providers

pytestmark = pytest.mark.release  # members hold real elections


async def test_a_removal_from_a_disputed_group_is_refused(tmp_path):
    async with three_members(tmp_path) as trio, providers.providing() as acme:
        first, hub = trio[0], trio[0].hub
        acme.now = first.clock.now
        sso = {name.lower(): value for name, value in providers.settings(acme).items()}
        await configure(trio, *(sso | {"oidc_required_group": g} for g in ("staff", "all")), sso)
        await hub.store.transact(scim_token.replace, OPERATOR, hub.secret_hash(TOKEN), hub.now())
        directory, disputed = Directory(first, acme), Directory(trio[2], acme)
        user = await directory.add("nils", "subject")
        staff, other = await directory.group("staff", user), await directory.group("other", user)
        browser, _ = await directory.sign_in("nils", "subject")
        assert (await browser.get("/dashboard/keys")).status == 200

        removal = {"op": "remove", "path": f'members[value eq "{user}"]'}
        assert (await disputed.change(f"/Groups/{other}", removal)).status < 300
        refused = await disputed.change(f"/Groups/{staff}", removal)
        assert (refused.status, (await browser.get("/dashboard/keys")).status) == (503, 200)
        assert b"HEXHUB_OIDC_REQUIRED_GROUP" in refused.body
        assert (await directory.change(f"/Groups/{staff}", removal)).status < 300
        assert (await browser.get("/dashboard/keys")).status != 200
