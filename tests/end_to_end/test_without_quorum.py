"""What a node still does when too few of the others are left to lead it."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from tests.end_to_end.person import Person
from tests.hexhub.packages import package
from tests.support.members import MemberNode, Members, start, until
from tests.support.node import PASSWORD, Answer

FETCHED = "/repos/acme/tarballs/inner-1.0.0.tar"
UNKNOWN = "0123456789abcdef" * 2


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Members]:
    """Three nodes; one of them believes nothing that it cannot ask for."""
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


TRIES = 5


def quickly(node: MemberNode, method: str, path: str, **more: object) -> Answer:
    """An answer within a second. One that waits for a leader takes eight, however often it is asked."""
    took = []
    while len(took) < TRIES:  # another process may have had the processor
        began = time.monotonic()
        answer = node.request(method, path, **more)  # type: ignore[arg-type]
        took.append(time.monotonic() - began)
        if took[-1] < 1:
            return answer
    raise AssertionError(f"{method} {path} took {took} s")


def left_alone(members: Members, name: str) -> MemberNode:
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
    node = left_alone(three, "hub1")
    for _ in range(2):
        assert quickly(node, "GET", FETCHED, key=api).body == package("inner")
        assert quickly(node, "GET", "/api/repos/acme/packages/inner", key=api).status == 200
        assert quickly(node, "GET", FETCHED).status == 404
        for path in (FETCHED, "/api/repos/acme/packages/inner"):
            answer = quickly(node, "GET", path, key=UNKNOWN)
            assert (answer.status, "retry-after" in answer.headers) == (503, True), path
        for path in ("/api/keys", "/api/users/me", "/api/orgs/acme/members", "/api/auth"):
            assert quickly(node, "GET", path, key=api).status == 503, path
        assert quickly(node, "POST", "/api/publish", key=api, body=package("new")).status == 503
        assert quickly(node, "DELETE", "/api/keys/late", key=api).status == 503
        for path in ("/packages/acme/inner", "/", "/search?search=inner"):
            page = browser.get(path)
            assert (page.status, b"temporarily read-only" in page.body) == (200, True)
        overview = browser.get("/admin")
        assert (overview.status, b"<strong>No quorum.</strong>" in overview.body) == (200, True)
        for path in ("/dashboard", "/admin/users", "/orgs/acme/manage", "/dashboard/keys"):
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
    answer = node.request("DELETE", "/api/keys/goes", key=key)
    assert (answer.status, answer.headers.get("x-hex-message")) == (200, None)
    lost.kill()
    answer = node.request("DELETE", "/api/keys/goes%20too", key=key)
    assert answer.status == 200
    assert "may still apply the old permissions: hub2 (until 20" in answer.headers["x-hex-message"]
    lost.start()
    three.wait_until_healthy()


def test_private_reads_are_rejected_when_stale_permissions_are_disabled(three: Members) -> None:
    key = three.nodes[0].create_key("mara", "api", name="reader")
    node = left_alone(three, "hub3")
    assert quickly(node, "GET", FETCHED, key=key).status == 503
    assert quickly(node, "GET", "/help").status == 200
