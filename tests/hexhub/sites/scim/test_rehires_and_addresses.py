"""A rehire with a new login, and the visibility of the directory's email addresses."""

import pytest

from hexhub.domain.sso import group_roles, identities
from tests.hexhub import packages
from tests.hexhub.browser import Browser
from tests.hexhub.sites.api.ci_jobs import operate
from tests.hexhub.sites.scim.directory import USER, running_directory

DEACTIVATE = {"op": "replace", "value": {"active": False}}


@pytest.fixture
async def directory(tmp_path):
    async with running_directory(tmp_path) as running:
        yield running


async def test_a_rehire_with_a_new_login_is_reactivated_without_the_earlier_groups(directory):
    id = await directory.add("mara", "subject")
    await directory.group("platform", id)
    key = await directory.hub.key("mara", "api")
    rehire = {"schemas": [USER], "userName": "mara.lee@acme.example", "externalId": "subject"}
    assert (await directory.send_request("POST", "/Users", rehire)).status == 409

    await directory.change(f"/Users/{id}", DEACTIVATE)
    assert (await key.get("/api/users/me")).status == 401
    assert await directory.add("mara.lee", "subject") == id

    assert (await key.get("/api/users/me")).status == 200
    with directory.hub.hub.store.view() as view:
        assert not group_roles.groups_of_user(view, "mara")


@pytest.mark.parametrize("source", ["scim", "sso", "unlinked", "password"])
async def test_anonymous_visitors_cannot_read_an_address(directory, source):
    hub, address = directory.hub, "mara@acme.example"
    if source == "scim":
        await directory.add("mara", "subject")
    elif source == "password":
        await hub.user("mara", address=address)
    else:
        await directory.sign_in("mara", "subject")
    if source == "unlinked":
        await operate(hub, identities.unlink, "mara")
    key = await hub.key("mara", "api")
    assert (await key.publish(packages.package("acorn", "1.0.0"))).status == 201
    package = "/api/packages/acorn"

    below = ("", "/releases/1.0.0", "/owners", "/owners/mara")
    for path in ("/api/users/mara", *(package + each for each in below)) * 2:
        assert address.encode() in (await key.get(path)).body, path
        anonymous = await hub.nobody.get(path)
        assert (anonymous.status, address.encode() in anonymous.body) == (200, False), path
    for path in (f"/api/users/{address}", f"{package}/owners/{address}"):
        assert (await key.get(path)).status == 200
        assert (await hub.nobody.get(path)).status == 404
    assert address not in (await Browser(hub).get("/users/mara")).text
