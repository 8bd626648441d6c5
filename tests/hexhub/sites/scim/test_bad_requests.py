"""Invalid SCIM requests get a SCIM error, and never a server error."""

from __future__ import annotations

import pytest

from tests.hexhub.sites.scim.directory import GROUP, PATCH, TOKEN, USER, running_directory


@pytest.fixture
async def directory(tmp_path):
    async with running_directory(tmp_path) as running:
        yield running


async def send(directory, method, path, body, kind="application/scim+json"):
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
    response = await directory.hub.nobody.request(
        method, f"/scim/v2{path}", data=body, headers=headers
    )
    assert response.headers["Content-Type"].startswith("application/scim+json"), response.body
    assert response.value["schemas"] == ["urn:ietf:params:scim:api:messages:2.0:Error"]
    assert response.value["status"] == str(response.status)
    return response


@pytest.mark.extended
async def test_malformed_or_oversized_bodies_are_rejected(directory):
    deep = b'{"userName": ' + b"[" * 100_000
    for body in (b"", b"{", b"[]", b"null", b'{"userName": "\\ud800"}', b"\xff", deep):
        assert (await send(directory, "POST", "/Users", body)).status == 400
    assert (await send(directory, "POST", "/Users", b"x", "text/plain")).status == 415
    assert (await send(directory, "POST", "/Users", b" " * 9_000_000)).status == 413
    assert (await send(directory, "POST", "/Users", b"[" + b"[]," * 200_000 + b"0]")).status == 413


async def test_invalid_attribute_values_are_400(directory):
    for invalid in (
        {"userName": ""},
        {"userName": 5},
        {"userName": "a\nb"},
        {"userName": "a" * 256},
        {"userName": "x", "externalId": "\0"},
        {"userName": "x", "active": "perhaps"},
        {"userName": "x", "emails": "x"},
        {"userName": "x", "displayName": "a" * 20_000},
    ):
        response = await directory.send_request("POST", "/Users", {"schemas": [USER]} | invalid)
        assert response.status == 400, invalid
    group = {"schemas": [GROUP], "displayName": "x", "members": [{"value": "nobody"}]}
    assert (await directory.send_request("POST", "/Groups", group)).status == 400
    assert (await directory.send_request("GET", "/Groups")).value["totalResults"] == 0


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
    assert (
        await directory.send_request("PATCH", f"/Users/{user}", {"schemas": [PATCH]})
    ).status == 400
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
        response = await directory.send_request("GET", f"/Users?{query}")
        assert (response.status, len(response.value.get("Resources", []))) == (200, shown), query
        assert response.value["totalResults"] == 3
