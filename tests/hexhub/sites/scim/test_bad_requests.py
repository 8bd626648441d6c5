"""Invalid SCIM requests get a SCIM error, and never a server error."""

from __future__ import annotations

import pytest

from tests.hexhub.sites.scim.directory import GROUP, PATCH, TOKEN, USER, directing


@pytest.fixture
async def directory(tmp_path):
    async with directing(tmp_path) as running:
        yield running


async def send(directory, method, path, body, kind="application/scim+json"):
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
    answer = await directory.hub.nobody.request(
        method, f"/scim/v2{path}", data=body, headers=headers
    )
    assert answer.headers["Content-Type"].startswith("application/scim+json"), answer.body
    assert answer.value["schemas"] == ["urn:ietf:params:scim:api:messages:2.0:Error"]
    assert answer.value["status"] == str(answer.status)
    return answer


async def test_malformed_or_oversized_bodies_are_rejected(directory):
    deep = b'{"userName": ' + b"[" * 100_000
    for body in (b"", b"{", b"[]", b"null", b'{"userName": "\\ud800"}', b"\xff", deep):
        assert (await send(directory, "POST", "/Users", body)).status == 400
    assert (await send(directory, "POST", "/Users", b"x", "text/plain")).status == 415
    assert (await send(directory, "POST", "/Users", b" " * 9_000_000)).status == 413
    assert (await send(directory, "POST", "/Users", b"[" + b"[]," * 200_000 + b"0]")).status == 413


async def test_invalid_attribute_values_are_400(directory):
    for wrong in (
        {"userName": ""},
        {"userName": 5},
        {"userName": "a\nb"},
        {"userName": "a" * 256},
        {"userName": "x", "externalId": "\0"},
        {"userName": "x", "active": "perhaps"},
        {"userName": "x", "emails": "x"},
        {"userName": "x", "displayName": "a" * 20_000},
    ):
        answer = await directory.ask("POST", "/Users", {"schemas": [USER]} | wrong)
        assert answer.status == 400, wrong
    group = {"schemas": [GROUP], "displayName": "x", "members": [{"value": "nobody"}]}
    assert (await directory.ask("POST", "/Groups", group)).status == 400
    assert (await directory.ask("GET", "/Groups")).value["totalResults"] == 0


async def test_invalid_patch_operations_and_targets_are_rejected(directory):
    user = await directory.add("mara", "1")
    group = await directory.group("developers", user)
    for path, operation in (
        (f"/Users/{user}", {"op": "explode", "path": "active"}),
        (f"/Users/{user}", {"op": "remove"}),
        (f"/Users/{user}", {"op": "replace", "path": "emails[", "value": "x"}),
        (f"/Users/{user}", {"op": "remove", "path": "userName"}),
        (f"/Groups/{group}", {"op": "add", "path": "members", "value": [{"value": "nobody"}]}),
        (f"/Groups/{group}", {"op": "add", "path": "members", "value": [5]}),
    ):
        assert (await directory.change(path, operation)).status == 400, operation
    assert (await directory.ask("PATCH", f"/Users/{user}", {"schemas": [PATCH]})).status == 400
    gone = {"op": "remove", "path": 'members[value eq "nobody"]'}
    assert (await directory.change(f"/Groups/{group}", gone)).status == 204
    for path in ("/Users/nobody", "/Users/%00", "/Users/" + "a" * 600, "/Groups/nobody", "/Pets/1"):
        assert (await directory.change(path, gone)).status in (400, 404), path


async def test_invalid_filters_are_rejected_and_valid_queries_are_paginated(directory):
    for _ in range(3):
        await directory.add(f"mara{_}", str(_))
    for query in ("filter=userName", "filter=userName%20eq", "filter=a%20eq%20%22b%22"):
        assert (await send(directory, "GET", f"/Users?{query}", None)).status == 400, query
    for query, shown in (
        ("startIndex=-5&count=2", 2),
        ("startIndex=3&count=2", 1),
        ("startIndex=99999999999", 0),
        ("count=0", 0),
        ("count=-1", 0),
        ("filter=userName%20sw%20%22mara%22%20and%20active%20eq%20true&count=2", 2),
    ):
        answer = await directory.ask("GET", f"/Users?{query}")
        assert (answer.status, len(answer.value.get("Resources", []))) == (200, shown), query
        assert answer.value["totalResults"] == 3
