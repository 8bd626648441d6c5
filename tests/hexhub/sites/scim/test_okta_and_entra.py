"""Requests in the shape that Okta's and Microsoft's pages document."""

from __future__ import annotations

from urllib.parse import quote

import pytest

from tests.hexhub.sites.scim.directory import GROUP, PATCH, USER, running_directory


@pytest.fixture
async def directory(tmp_path):
    async with running_directory(tmp_path) as running:
        yield running


async def found(directory, kind, filter, more=""):
    response = await directory.send_request("GET", f"/{kind}?filter={quote(filter)}{more}")
    assert response.status == 200, response.body
    assert response.headers["Content-Type"].startswith("application/scim+json")
    return response.value


async def test_okta_finds_creates_replaces_and_deactivates_users(directory):
    page = "&startIndex=1&count=100"
    wanted = 'userName eq "test.user@okta.local"'
    none = await found(directory, "Users", wanted, page)
    assert (none["totalResults"], none.get("Resources", [])) == (0, [])
    assert none["startIndex"] == 1
    user = {
        "schemas": [USER],
        "userName": "test.user@okta.local",
        "name": {"givenName": "Test", "familyName": "User"},
        "emails": [{"primary": True, "value": "test.user@okta.local", "type": "work"}],
        "displayName": "Test User",
        "locale": "en-US",
        "externalId": "00ujl29u0le5T6Aj10h7",
        "groups": [],
        "password": "1mz050nq",
        "active": True,
    }
    created = await directory.send_request("POST", "/Users", user)
    assert created.status == 201, created.body
    assert "password" not in created.value
    id = created.value["id"]
    assert created.headers["Location"].endswith(f"/scim/v2/Users/{id}")
    assert (await found(directory, "Users", wanted, page))["Resources"][0]["id"] == id
    replaced = await directory.send_request(
        "PUT", f"/Users/{id}", user | {"id": id, "name": {"givenName": "Another"}}
    )
    assert (replaced.status, replaced.value["name"]) == (200, {"givenName": "Another"})
    off = {"schemas": [PATCH], "Operations": [{"op": "replace", "value": {"active": False}}]}
    assert (await directory.send_request("PATCH", f"/Users/{id}", off)).status in (200, 204)
    assert (await directory.send_request("GET", f"/Users/{id}")).value["active"] is False


async def test_okta_pushes_groups(directory):
    one, two = [await directory.add(name, name) for name in ("mara", "lena")]
    group = await directory.send_request(
        "POST", "/Groups", {"schemas": [GROUP], "displayName": "Test SCIMv2", "members": []}
    )
    id = group.value["id"]
    path = f"/Groups/{id}"
    renamed = {"op": "replace", "value": {"id": id, "displayName": "Test SCIMv2 again"}}
    assert (await directory.change(path, renamed)).status in (200, 204)
    add = {
        "op": "add",
        "path": "members",
        "value": [{"value": one, "display": "mara"}, {"value": two, "display": "lena"}],
    }
    remove = {"op": "remove", "path": f'members[value eq "{one}"]'}
    await directory.change(path, add, remove)
    shown = (await directory.send_request("GET", path)).value
    assert (shown["displayName"], [m["value"] for m in shown["members"]]) == (
        "Test SCIMv2 again",
        [two],
    )
    everybody = {"op": "replace", "path": "members", "value": [{"value": one}]}
    await directory.change(path, everybody)
    assert [m["value"] for m in (await directory.send_request("GET", path)).value["members"]] == [
        one
    ]
    listed = (await directory.send_request("GET", "/Groups?startIndex=1&count=100")).value
    assert [len(one["members"]) for one in listed["Resources"]] == [1]


async def test_entra_creates_updates_and_disables_users(directory):
    user = {
        "schemas": [USER, "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User"],
        "externalId": "0a21f0f2-8d2a-4f8e-bf98-7363c4aed4ef",
        "userName": "test_user@testuser.com",
        "active": True,
        "emails": [{"primary": True, "type": "work", "value": "mail@testuser.com"}],
        "meta": {"resourceType": "User"},
        "name": {"formatted": "givenName familyName", "familyName": "familyName"},
        "roles": [],
        "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User": {"department": "x"},
    }
    created = await directory.send_request("POST", "/Users", user)
    assert created.status == 201, created.body
    path = f"/Users/{created.value['id']}"
    department = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User:department"
    changed = await directory.change(
        path,
        {"op": "Replace", "path": 'emails[type eq "work"].value', "value": "new@testuser.com"},
        {"op": "Add", "path": 'emails[type eq "home"].value', "value": "home@testuser.com"},
        {"op": "Replace", "path": "name.familyName", "value": "updatedFamilyName"},
        {"op": "Add", "path": department, "value": "y"},
        {"op": "Replace", "path": "userName", "value": "other@testuser.com"},
    )
    assert changed.status in (200, 204), changed.body
    shown = (await directory.send_request("GET", path)).value
    assert [each["value"] for each in shown["emails"]] == ["new@testuser.com", "home@testuser.com"]
    assert (shown["userName"], shown["name"]["familyName"]) == (
        "other@testuser.com",
        "updatedFamilyName",
    )
    for value in (False, "False"):
        off = {"op": "Replace", "path": "active", "value": value}
        assert (await directory.change(path, off)).status in (200, 204)
        assert (await directory.send_request("GET", path)).value["active"] is False
        await directory.change(path, {"op": "Replace", "path": "active", "value": "True"})
    by_id = await found(directory, "Users", f'externalId eq "{user["externalId"]}"')
    assert by_id["totalResults"] == 1
    by_mail = await found(directory, "Users", 'emails[type eq "work"].value eq "new@testuser.com"')
    assert by_mail["totalResults"] == 1
    assert (await directory.send_request("DELETE", path)).status == 204
    assert (await directory.send_request("GET", path)).status == 404


async def test_entra_changes_groups(directory):
    user = await directory.add("mara", "1")
    group = {
        "schemas": [
            GROUP,
            "http://schemas.microsoft.com/2006/11/ResourceManagement/ADSCIM/2.0/Group",
        ],
        "externalId": "8aa1a0c0-c4c3-4bc0-b4a5-2ef676900159",
        "displayName": "displayName",
        "meta": {"resourceType": "Group"},
    }
    created = await directory.send_request("POST", "/Groups", group)
    assert created.status == 201, created.body
    path = f"/Groups/{created.value['id']}"
    members = [{"$ref": None, "value": user}]
    added = await directory.change(path, {"op": "Add", "path": "members", "value": members})
    assert added.status == 204
    bare = (await directory.send_request("GET", f"{path}?excludedAttributes=members")).value
    assert "members" not in bare
    named = 'displayName eq "displayName"'
    listed = await found(directory, "Groups", named, "&excludedAttributes=members")
    assert listed["Resources"][0].keys() == bare.keys()
    shown = (await directory.send_request("GET", path)).value
    assert [each["value"] for each in shown["members"]] == [user]
    removed = await directory.change(path, {"op": "Remove", "path": "members", "value": members})
    assert removed.status == 204
    assert not (await directory.send_request("GET", path)).value.get("members")
