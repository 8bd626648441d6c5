"""The generated HAProxy, nginx and Caddy files and the Traefik recipe, in front of nodes with faults."""

import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from hexhub.formats.network import package_affinity, time_budgets
from tests.deploy.fake_nodes import BROWSER, FakeNode
from tests.deploy.generated_config import proxy_file, traefik_blocks
from tests.end_to_end.support import balancers
from tests.support.polling import until

HEX_TIMEOUT_S = 15
READ_TIMEOUT = {
    "haproxy": r"(?<=timeout server )10(?=s)",
    "nginx": r"(?<=proxy_read_timeout )5(?=s)",
    "caddy": r"(?<=response_header_timeout )10(?=s)",
    "traefik": r"(?<=responseHeaderTimeout: )10(?=s)",
}
HAPROXY = ["haproxy", "newest-haproxy"]


@pytest.fixture
def nodes():
    started = [FakeNode(name) for name in "abc"]
    yield started
    for node in started:
        node.thawed.set()
        node.shutdown()
        node.server_close()


@pytest.fixture(params=[*sorted(READ_TIMEOUT), "newest-caddy", "newest-haproxy"])
def balancer(request, nodes, tmp_path):
    text = proxy_file(request.param, [node.server_port for node in nodes])
    timeout = READ_TIMEOUT[balancers.kind_of(request.param)]
    # The shipped timeout is checked here, then shortened so that the tests need not wait for it.
    assert int(re.search(timeout, text)[0]) < HEX_TIMEOUT_S
    text = re.sub(timeout, "3", text)
    with balancers.running(request.param, text, tmp_path / "balancer") as running:
        yield running


def served_by(balancer, method, path, body=None, headers=None):
    """The node that received the request unchanged."""
    response = balancer.request(method, path, body=body, headers=headers)
    assert response.status == 200, response.body
    assert response.body[1:] == f" {method} {path} ".encode() + (body or b"")
    return response.body[:1].decode()


def writers(balancer):
    return {served_by(balancer, "POST", "/api/publish", b"tarball") for _ in range(9)}


def test_a_client_cannot_choose_its_ip_address(balancer, nodes):
    served_by(balancer, "GET", "/api/admin/users", headers={"X-Forwarded-For": "10.20.0.5"})
    seen = [node.forwarded.get("/api/admin/users") for node in nodes]
    assert list(filter(None, seen)) == [["127.0.0.1"]]


def test_large_cookies_of_other_sites_in_the_domain_are_accepted(balancer):
    served_by(balancer, "GET", "/", headers=BROWSER | {"Cookie": "other=" + "a" * 12_000})


def test_requests_prefer_ready_nodes_and_fall_back_to_readable_ones(balancer, nodes):
    a, b, c = nodes
    a.statuses = {"/health/ready": 503, "/health/read": 503}
    b.statuses = {"/health/ready": 503}
    until(lambda: writers(balancer) == {"c"}, "only the ready node receives writes")

    c.statuses = {"/health/ready": 503}
    until(lambda: writers(balancer) == {"b", "c"}, "writes fall back to the readable nodes")
    served_by(balancer, "GET", "/api/packages?search=a%20b")
    served_by(balancer, "GET", "/repo/names")
    assert served_by(balancer, "GET", "/admin", headers=BROWSER) != "a"
    assert served_by(balancer, "POST", "/api/oauth/token", b"grant_type=x") != "a"
    assert served_by(balancer, "POST", "/api/publish?replace=true", b"x" * 500_000) != "a"
    assert served_by(balancer, "DELETE", "/api/keys/a%2Fb") != "a"


@pytest.mark.parametrize("balancer", ["caddy", "traefik", *HAPROXY], indirect=True)
def test_reads_avoid_a_partitioned_node_and_continue_without_a_quorum(balancer, nodes):
    def readers():
        return {served_by(balancer, "GET", "/repo/names") for _ in range(9)}

    a, b, c = nodes
    partitioned = {"/health/ready": 503, "/health/read?max_stale=15": 503}
    a.statuses = partitioned
    until(lambda: readers() == {"b", "c"}, "reads avoid the partitioned node")

    b.statuses = c.statuses = partitioned
    until(lambda: readers() == {"a", "b", "c"}, "reads fall back to the stale nodes")
    until(lambda: writers(balancer) == {"a", "b", "c"}, "so do writes")
    a.statuses = partitioned | {"/repo/names": 503}
    assert readers() == {"b", "c"}

    a.statuses = b.statuses = {}
    until(lambda: readers() == {"a", "b"}, "reads return to the nodes with a quorum")


def test_requests_fail_over_from_a_frozen_node(balancer, nodes):
    frozen = nodes[0]
    frozen.thawed.clear()
    paths = ["/repo/names"] * 6 + ["/api/packages"] * 6
    with ThreadPoolExecutor(len(paths)) as pool:
        assert "a" not in set(pool.map(lambda path: served_by(balancer, "GET", path), paths))
    assert set(paths) & set(frozen.received)
    checks = nodes[1].received.count("/health/read")
    if checks:  # nginx has no periodic checks
        until(lambda: nodes[1].received.count("/health/read") >= 2 * checks, "more checks")
    assert writers(balancer) == {"b", "c"}


@pytest.mark.parametrize("path", ["/repo/names", "/api/packages"])
def test_reads_are_delayed_while_every_node_misses_its_health_checks(balancer, nodes, path):
    served_by(balancer, "GET", path)
    for node in nodes:
        node.thawed.clear()
    time.sleep(5)  # the fault's duration: longer than two failed checks
    with ThreadPoolExecutor(1) as pool:
        read = pool.submit(served_by, balancer, "GET", path)
        until(
            lambda: read.done() or sum(node.received.count(path) for node in nodes) > 1,
            "the read reaches a node",
        )
        for node in nodes:
            node.thawed.set()
        read.result()


@pytest.mark.parametrize("path", ["/repo/tarballs/{}-1.0.0.tar", "/api/packages?search=a%20{}"])
@pytest.mark.parametrize("status", [500, 503])
def test_a_failed_read_is_retried_on_another_node(balancer, nodes, path, status):
    spoofed = {"X-Forwarded-For": "10.20.0.5"}
    for faulty in nodes:
        # HAProxy sends the requests for one package to one node.
        paths = [path.format(f"{faulty.name}{number}") for number in range(18)]
        faulty.statuses = dict.fromkeys(paths, status)
        for each in paths:
            assert served_by(balancer, "GET", each, headers=spoofed) != faulty.name
        for node in nodes:
            seen = {tuple(node.forwarded[each]) for each in paths if each in node.received}
            assert seen == {("127.0.0.1",)}


def package_readers(balancer, name):
    paths = [f"/repo/packages/{name}", f"/repo/tarballs/{name}-1.0.0-rc.1.tar"]
    return {served_by(balancer, "GET", path) for path in paths * 3}


def assignment(balancer):
    return {f"oak{number}": package_readers(balancer, f"oak{number}") for number in range(12)}


@pytest.mark.parametrize("balancer", HAPROXY, indirect=True)
def test_one_node_serves_a_package_until_it_fails(balancer, nodes):
    readers = assignment(balancer)
    assert set(map("".join, readers.values())) == {"a", "b", "c"}
    assert readers == {name: {package_affinity.preferred(name, "abc")} for name in readers}
    (faulty,) = (node for node in nodes if node.name in readers["oak0"])
    faulty.statuses = {"/repo/packages/oak0": 503, "/repo/tarballs/oak0-1.0.0-rc.1.tar": 500}
    assert faulty.name not in package_readers(balancer, "oak0")


@pytest.mark.parametrize("balancer", HAPROXY, indirect=True)
def test_packages_leave_a_stale_or_unready_node_and_return_afterward(balancer, nodes):
    readers = assignment(balancer)
    name = next(name for name in readers if readers[name] == {"a"})
    nodes[0].statuses = {"/health/read?max_stale=15": 503}
    until(lambda: package_readers(balancer, name) == {"b", "c"}, "a stale node receives no reads")
    nodes[0].statuses = {"/health/ready": 503}
    until(lambda: writers(balancer) == {"b", "c"}, "the node is unready")
    until(lambda: package_readers(balancer, name) == {"a", "b", "c"}, "it has no affinity")
    nodes[0].statuses = {}
    until(lambda: assignment(balancer) == readers, "every package is back on its node")


@pytest.mark.parametrize("balancer", HAPROXY, indirect=True)
def test_a_package_does_not_stay_on_a_stale_node_after_a_quorum_loss(balancer, nodes):
    for node in nodes:
        node.statuses = {"/health/read?max_stale=15": 503}
    until(lambda: package_readers(balancer, "oak") == {"a", "b", "c"}, "the backups serve it")
    nodes[0].statuses = {}
    until(lambda: package_readers(balancer, "oak") == {"a"}, "only the node in sync serves it")


def test_a_read_is_retried_when_a_node_has_just_crashed(balancer, nodes):
    assert_reads_survive_a_crash(balancer, nodes[0])


def assert_reads_survive_a_crash(balancer, node):
    paths = [f"/repo/packages/oak{number}" for number in range(12)]
    assert {served_by(balancer, "GET", path) for path in paths} == {"a", "b", "c"}
    node.shutdown()
    node.server_close()
    assert {served_by(balancer, "GET", path) for path in paths} == {"b", "c"}


def test_the_traefik_middleware_for_kubernetes_repeats_no_delivered_write(nodes, tmp_path):
    servers = [{"url": f"http://127.0.0.1:{node.server_port}"} for node in nodes]
    ingress = {
        "routers": {"hub": {"rule": "PathPrefix(`/`)", "service": "hub", "middlewares": ["retry"]}},
        "middlewares": {"retry": yaml.safe_load(traefik_blocks()[1])["spec"]},
        "services": {"hub": {"loadBalancer": {"servers": servers}}},
    }
    with balancers.running("traefik", yaml.dump({"http": ingress}), tmp_path / "proxy") as traefik:
        for method in ("POST", "DELETE"):
            assert traefik.request(method, "/api/crash").status == 502
        assert sum(node.received.count("/api/crash") for node in nodes) == 2
        assert_reads_survive_a_crash(traefik, nodes[0])


def test_the_traefik_recipe_has_the_time_budgets():
    budgets, recipe = time_budgets.paths_by_timeout(), traefik_blocks()[0]
    assert f"!PathRegexp(`{'|'.join(budgets.values())}`)" in recipe
    timeouts = re.findall(r"responseHeaderTimeout: (\d+)s", recipe)
    assert list(map(int, timeouts)) == [time_budgets.READ_ATTEMPT_S, max(budgets)]


def test_a_read_that_every_node_refuses_returns_the_last_response(balancer, nodes):
    for node in nodes:
        node.statuses["/repo/versions"] = 503
    response = balancer.request("GET", "/repo/versions")
    assert (response.status, response.body[1:]) == (503, b" GET /repo/versions ")
    served_by(balancer, "GET", "/repo/names")


@pytest.mark.parametrize("balancer", ["caddy", "nginx", "traefik"], indirect=True)
@pytest.mark.parametrize("method", ["POST", "DELETE"])
def test_a_write_that_returns_503_is_not_repeated(balancer, nodes, method):
    for node in nodes:
        node.statuses["/api/keys"] = 503
    assert balancer.request(method, "/api/keys", body=b"x").status == 503
    assert sum(node.received.count("/api/keys") for node in nodes) == 1


def test_a_write_with_an_unknown_outcome_is_not_repeated(balancer, nodes):
    assert balancer.request("POST", "/api/crash", body=b"x").status == 502
    assert sum(node.received.count("/api/crash") for node in nodes) == 1
    for status in (401, 403, 500, 504):
        path = f"/api/{status}"
        for node in nodes:
            node.statuses[path] = status
        assert balancer.request("POST", path, body=b"x").status == status
        assert sum(node.received.count(path) for node in nodes) == 1


def test_an_undelivered_rebar3_publish_fails_with_500(balancer, nodes):
    """rebar3 prints "Published" after a 502, 503 or 504."""

    def publish(agent):
        path = "/api/repos/acme/packages/core/releases?replace=false"
        return balancer.request("POST", path, body=b"tarball", headers={"user-agent": agent}).status

    rebar3, mix = "hex_core/0.18.0 (rebar3/3.27.0) (httpc) (OTP/27)", "hex_core/0.21.1 hex/2.6.0"
    assert publish(rebar3) == 200
    for node in nodes:
        node.shutdown()
        node.server_close()
    for _ in range(2):
        assert publish(rebar3) == 500
        assert publish(mix) in (502, 503)
