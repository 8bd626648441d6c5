"""A 404 names the missing resource without revealing private ones."""

from __future__ import annotations

import pytest

from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import package


@pytest.fixture
async def publisher(hub: TestHub, mara: Person) -> Person:
    """The user who published the public `acorn`, and `oak` in the organization `forest`."""
    await hub.organization("forest", mara)
    assert (await mara.publish(package("acorn"))).status == 201
    assert (await mara.publish(package("oak"), repository="forest")).status == 201
    return mara


@pytest.mark.extended
@pytest.mark.parametrize(
    ("method", "path", "message"),
    [
        ("POST", "/api/repos/forrest/publish", "There is no organization forrest, or "),
        ("GET", "/api/repos/hexpm:forrest/packages/oak", "There is no organization forrest, or "),
        ("GET", "/api/orgs/forrest/members", "There is no organization forrest, or "),
        ("GET", "/api/packages/acron", "There is no package acron."),
        ("GET", "/api/repos/forest/packages/aok", "There is no package forest/aok."),
        ("GET", "/api/packages/acorn/releases/9.9.9", "acorn has no version 9.9.9."),
        ("GET", "/api/packages/acorn/releases/1.0.0/docs", "acorn 1.0.0 has no documentation."),
        ("GET", "/api/users/nobody", "There is no user nobody."),
        ("GET", "/api/users/%1b%5b31m", "There is no user \\x1b[31m."),
        ("GET", "/api/nothing", "Page not found"),
    ],
)
async def test_a_404_names_the_missing_path_component(
    publisher: Person, method: str, path: str, message: str
) -> None:
    data = package("elm") if method == "POST" else None
    response = await publisher.request(method, path, data=data)
    assert response.status == 404
    assert response.value["message"].startswith(message)


async def test_private_and_missing_resources_have_the_same_404(
    hub: TestHub, publisher: Person
) -> None:
    stranger = await hub.user("otto")
    for who in (stranger, hub.nobody):
        for path in ("", "/packages/oak", "/packages/oak/releases/1.0.0"):
            private = await who.get(f"/api/repos/forest{path}")
            nothing = await who.get(f"/api/repos/desert{path}")
            assert private.status == nothing.status == 404
            assert private.body == nothing.body.replace(b"desert", b"forest")
