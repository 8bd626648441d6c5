"""Planning and applying the hub configuration through the API."""

from __future__ import annotations

import json

import pytest

from tests.hexhub.hubs import Person, TestHub

UNCHANGED = {"public_packages": "allow"}
PATH = "/api/admin/configuration"
CHAT = "https://hooks.slack.com/services/T0/B0/abcdef"
FILE = b"""\
organizations:
  acme:
    members: {mara: admin}
    hooks:
      chat: {url: {env: CHAT, value: "https://hooks.slack.com/services/T0/B0/abcdef"}}
"""


@pytest.fixture
async def pipeline(hub: TestHub) -> Person:
    await hub.user("mara", admin=True)
    return await hub.key("mara", "hub")


async def test_a_pull_request_plans_and_a_merge_applies(hub: TestHub, pipeline: Person) -> None:
    planned = await pipeline.put(f"{PATH}?plan=true", data=FILE)
    assert [each["part"] for each in planned.value["changes"]] == [
        "organization acme",
        "member acme mara",
        "hook acme chat",
    ]
    assert (await pipeline.get(PATH)).value == UNCHANGED

    seen = {"If-Match": planned.headers["ETag"]}
    applied = await pipeline.put(PATH, data=FILE, headers=seen)
    assert (applied.status, applied.value) == (200, planned.value)
    found = await pipeline.get(PATH)
    assert found.headers["ETag"] == applied.headers["ETag"]
    assert CHAT.encode() not in found.body
    assert found.value["organizations"]["acme"]["hooks"] == {"chat": {"url": {"env": "CHAT"}}}

    late = await pipeline.put(PATH, data=b"rules: [deny oak]", headers=seen)
    assert (late.status, late.value["status"]) == (412, 412)
    again = await pipeline.put(PATH, data=found.body)
    assert again.value == {"changes": []}


async def test_an_apply_is_attributed_to_the_key_owner(hub: TestHub, pipeline: Person) -> None:
    assert (await pipeline.put(PATH, data=FILE)).status == 200
    mara = await hub.key("mara", "api")
    records = (await mara.get("/api/users/me/audit-logs")).value
    assert {"organization.create", "hook.add"} <= {each["action"] for each in records}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"rules: [\n", "line 2"),
        (b"rulez: []\n", "unknown key rulez"),
        (b"\xff\xff", "UTF-8"),
        (b"rules: [forbid x]", "must be allow"),
        (b"hooks: {a: {url: {env: NONE}}}", "the variable NONE is not set"),
    ],
)
async def test_an_invalid_configuration_is_422_and_changes_nothing(
    pipeline: Person, data: bytes, message: str
) -> None:
    refused = await pipeline.put(PATH, data=data)
    assert (refused.status, message in json.dumps(refused.value)) == (422, True), refused.value
    assert (await pipeline.get(PATH)).value == UNCHANGED


async def test_an_invalid_boolean_parameter_is_400_and_changes_nothing(pipeline: Person) -> None:
    for name in ("plan", "prune"):
        refused = await pipeline.put(f"{PATH}?{name}=maybe", data=b"rules: [deny oak]")
        assert (refused.status, refused.errors) == (400, {name: "must be true or false"})
    assert (await pipeline.get(PATH)).value == UNCHANGED


async def test_an_api_key_cannot_create_a_hub_key(hub: TestHub, pipeline: Person) -> None:
    mara, wanted = await hub.key("mara", "api"), [{"domain": "hub"}]
    refused = await mara.post("/api/keys", {"name": "more", "permissions": wanted})
    assert refused.status == 403
    assert (await mara.get(PATH)).status == 403
    otto = await hub.user("otto", password="a good password")
    refused = await otto.post("/api/keys", {"name": "more", "permissions": wanted})
    assert refused.status in (403, 422)
