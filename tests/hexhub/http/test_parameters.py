"""A request for a preview never changes anything, however it is spelled."""

import asyncio
from functools import partial

from hexhub.runtime.local import control_socket
from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package

RETENTION = "/api/orgs/acme/retention"
CONFIGURATION = "/api/admin/configuration"
PREVIEWS = ("dry_run=True", "dry_run=1", "dry_run", "plan=YES", "plan=1&dry_run=on")
REFUSED = (
    *("dry_run=maybe", "dry_run=1&plan=0", "dry_run=1&dry_run=0", "dryRun=All", "dry-run=1"),
    *("dry_rnu=1", "preview=1", "plan_only=1", "Plan=1"),
)


async def test_previews_are_honored_or_refused(hub):
    mara = await hub.user("mara", admin=True)
    await hub.organization("acme", mara)
    pipeline = await hub.key("mara", "hub")
    before = (await pipeline.get(CONFIGURATION)).value
    for query in (*PREVIEWS, *REFUSED):
        policy = await mara.put(f"{RETENTION}?{query}", {"keep": 1})
        file = await pipeline.put(f"{CONFIGURATION}?{query}", data=b"rules: [deny oak]")
        assert {policy.status, file.status} == {200 if query in PREVIEWS else 400}, query
    for value, status in ((1, 200), ("TRUE", 200), (2, 400), ([True], 400)):
        assert (await mara.put(RETENTION, {"plan": value})).status == status
    misspelled = await pipeline.put(f"{CONFIGURATION}?prun=1", data=b"rules: [deny oak]")
    assert "Did you mean 'prune'?" in misspelled.value["message"]
    assert (await pipeline.get(CONFIGURATION)).value == before
    assert (await mara.put(f"{RETENTION}?dry_run=False", {"keep": 1})).status == 200
    assert (await mara.get(RETENTION)).value["rules"]["keep"] == 1


async def test_an_endpoint_without_a_preview_refuses_dry_run(hub):
    mara = await hub.user("mara")
    await mara.publish(package("oak", "1.0.0"))
    path = "/api/packages/oak/releases/1.0.0"
    assert (await mara.delete(f"{path}?dry_run=true")).status == 400
    assert (await mara.delete(f"{path}?dry_run=false")).status == 204


async def test_a_false_or_unreadable_flag_does_not_grant_the_administrator_role(tmp_path):
    async with operated(tmp_path) as node:
        await node.hub.user("olaf", admin=True)
        await node.hub.user("mara")
        post = partial(control_socket.request, node.data_dir, "POST", "/users/mara/admin")
        for body, admin in (({"admin": "false"}, False), ({"admin": 0}, False), ({}, True)):
            _, value = await asyncio.to_thread(post, body)
            assert value["user"]["admin"] is admin, body
        status, _ = await asyncio.to_thread(post, {"admin": "maybe"})
        assert status == 400
