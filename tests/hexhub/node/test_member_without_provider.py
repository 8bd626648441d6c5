"""A member that lacks an SSO setting refuses the requests that would revoke access elsewhere."""

import pytest

from hexhub.domain.core import scim_token
from hexhub.domain.core.audit import OPERATOR
from tests.hexhub.node.unequal_members import configure, three_members
from tests.hexhub.sites.scim.directory import TOKEN, Directory

pytestmark = pytest.mark.release  # members hold real elections

SSO = {"oidc_issuer": "https://login.example.org", "oidc_client_id": "hub"}


async def test_scim_does_not_report_an_existing_user_as_deleted(tmp_path):
    async with three_members(tmp_path) as trio:
        hub = trio[0].hub
        await configure(trio, SSO, SSO, {})
        await hub.store.transact(scim_token.replace, OPERATOR, hub.secret_hash(TOKEN), hub.now())
        path = f"/Users/{await Directory(trio[0], None).add('nils', 'subject')}"
        lacking = Directory(trio[2], None)
        refused = await lacking.send_request("DELETE", path)
        assert (refused.status, b"HEXHUB_OIDC_ISSUER" in refused.body) == (503, True)
        await configure(trio, {}, {}, {})
        assert (await lacking.send_request("DELETE", path)).status == 404


async def test_sso_move_is_refused_while_the_group_is_disputed(tmp_path):
    async with three_members(tmp_path) as trio:
        admin = await trio[2].user("mara", admin=True, permissions=("admin",))
        await configure(trio, *(SSO | {"oidc_required_group": g} for g in ("staff", "all")), SSO)
        refused = await admin.post("/api/admin/sso/move", json={})
        assert b"HEXHUB_OIDC_REQUIRED_GROUP" in refused.body, refused.status
