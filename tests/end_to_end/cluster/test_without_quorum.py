"""A node without a quorum serves reads and rejects other requests without waiting for a leader."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.end_to_end.cluster import long_deadline
from tests.end_to_end.support.person import Person
from tests.hexhub.packages import package
from tests.support.members import PATIENT, MemberNode, Members, start
from tests.support.node import PASSWORD
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")

FETCHED = "/repos/acme/tarballs/inner-1.0.0.tar"
UNKNOWN = "0123456789abcdef" * 2


@pytest.fixture(scope="module", autouse=True)
def _long_deadline() -> Iterator[None]:
    """Make any request that waits for a leader fail with a client timeout."""
    module = long_deadline.__name__
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(MemberNode, "prepare", module)
        patch.setattr(MemberNode, "program", ("-c", f"import {module} as m; m.install(){PATIENT}"))
        yield


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Members]:
    """Three nodes; hub3 never uses stale permissions."""
    members = start(tmp_path_factory.mktemp("few"), 3, own={"hub3": {"HEXHUB_STALE_RIGHTS": "0"}})
    try:
        members.wait_until_healthy()
        node = members.nodes[0]
        node.create_user("mara")
        node.command("user", "admin", "mara")
        node.create_organization("acme", "mara")
        node.must_publish(package("inner"), node.create_key("mara", "api"), "acme")
        yield members
    finally:
        members.stop()


def stop_other_members(members: Members, name: str) -> MemberNode:
    """This node, when it knows that the others are gone."""
    for node in members:
        if node.name != name:
            node.kill()
    (node,) = (node for node in members if node.name == name)
    until(
        lambda: "cannot reach the cluster leader" in node.request("GET", "/help").body.decode(),
        "it knows",
    )
    return node


def test_reads_use_stale_permissions_and_writes_are_rejected(three: Members) -> None:
    first = three.nodes[0]
    api = first.create_key("mara", "api", "repositories", name="all")
    late = first.create_key("mara", "api", name="late")
    browser = Person(first)
    assert browser.sign_in("mara", PASSWORD).status == 200
    node = stop_other_members(three, "hub1")
    for _ in range(2):
        assert node.request("GET", FETCHED, key=api).body == package("inner")
        assert node.request("GET", "/api/repos/acme/packages/inner", key=api).status == 200
        assert node.request("GET", FETCHED).status == 404
        for path in (FETCHED, "/api/repos/acme/packages/inner"):
            response = node.request("GET", path, key=UNKNOWN)
            assert (response.status, "retry-after" in response.headers) == (503, True), path
        for path in ("/api/keys", "/api/users/me", "/api/orgs/acme/members", "/api/auth"):
            assert node.request("GET", path, key=api).status == 503, path
        assert node.request("POST", "/api/publish", key=api, body=package("new")).status == 503
        assert node.request("DELETE", "/api/keys/late", key=api).status == 503
        for path in ("/packages/acme/inner", "/", "/search?search=inner"):
            page = browser.get(path)
            assert (page.status, b"temporarily read-only" in page.body) == (200, True)
        assert browser.get("/admin").status == 200
        until(lambda: b"for writes: no quorum" in browser.get("/admin").body, "the finding")
        for path in ("/dashboard", "/admin/users", "/orgs/acme/webhooks", "/dashboard/keys"):
            assert browser.get(path).status == 503, path
        for path in ("/help", "/login", "/public_key", "/robots.txt"):
            assert browser.get(path).status == 200, path
        node.kill()
        node.start()  # the rights are still those of a moment ago
        until(
            lambda: "cannot reach the cluster leader" in node.request("GET", "/help").body.decode(),
            "it knows",
        )
    for other in three.others(node):
        other.start()
    three.wait_until_healthy()
    assert node.request("GET", "/api/users/me", key=late).status == 200


def test_a_revocation_lists_members_with_stale_permissions(three: Members) -> None:
    lost, node = three.nodes[1], three.nodes[0]
    key = node.create_key("mara", "api", name="stays")
    node.create_key("mara", "api", name="goes")
    node.create_key("mara", "api", name="goes too")
    response = node.request("DELETE", "/api/keys/goes", key=key)
    assert (response.status, response.headers.get("x-hex-message")) == (200, None)
    lost.kill()
    response = node.request("DELETE", "/api/keys/goes%20too", key=key)
    assert response.status == 200
    assert (
        "may still apply the old permissions: hub2 (until 20" in response.headers["x-hex-message"]
    )
    lost.start()
    three.wait_until_healthy()


def test_private_reads_are_rejected_when_stale_permissions_are_disabled(three: Members) -> None:
    key = three.nodes[0].create_key("mara", "api", name="reader")
    node = stop_other_members(three, "hub3")
    assert node.request("GET", FETCHED, key=key).status == 503
    assert node.request("GET", "/help").status == 200
