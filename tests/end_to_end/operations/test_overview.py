"""Every node of a cluster shows the same usage totals and findings."""

import json
from collections import Counter

import pytest

from hexhub.sites.web.common.formatting import size
from tests.end_to_end.support.person import Person
from tests.hexhub.monitoring.findings.overview import listed, usage_rows
from tests.hexhub.packages import package
from tests.support import hex_upstream
from tests.support.issuer import issuing_beside as on_thread
from tests.support.members import start
from tests.support.node import PASSWORD
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster", "operations")

NAMES = ("oak", "elm", "ash")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("overview")
    with on_thread(hex_upstream.serving) as upstream:
        for name in NAMES:
            upstream.publish(name, "1.0.0")
        settings = {name.upper(): value for name, value in upstream.settings(folder).items()}
        own = {"hub2": {"WORKERS": "2"}}
        members = start(folder, 3, own=own, HEXHUB_README_PICTURES="false", **settings)
        try:
            members.wait_until_healthy()
            members.leader.operator(
                "POST", "/users", name="ada", email="ada@example.org", admin=True, password=PASSWORD
            )
            yield members
        finally:
            members.stop()


def overview_of(node):
    person = Person(node)
    person.sign_in("ada", PASSWORD)
    return lambda: person.get("/admin").body.decode()


def test_another_members_problem_is_listed_without_changing_the_exit_code(cluster):
    first, second, _ = cluster
    overview = overview_of(first)
    until(lambda: "No problems" in overview(), lambda: listed(overview(), "bad"))
    second.operator("POST", "/cluster/drain")
    value = json.loads(first.command("doctor", "--json"))
    (found,) = (each for each in value["other_members"] if each["level"] == "bad")
    assert (found["check"], found["members"]) == ("node", ["hub2"])
    assert found["message"] in listed(overview(), "bad")["node"]
    metric = b'hexhub_findings{check="node",level="bad",member="hub2"} 1.0'
    assert metric in first.request("GET", "/metrics").body
    assert first.command("doctor").endswith("but checks failed on hub2.")
    second.operator("POST", "/cluster/undrain")
    printed = first.command("doctor")
    for unexpected in ("On hub", "not compared", "not checked"):
        assert unexpected not in printed, printed
    about_upgrade = [line for line in printed.splitlines() if "upgrade:" in line]
    assert about_upgrade == ["ok    upgrade: no outstanding action was detected"]
    assert "No problems" in overview()


def test_the_totals_equal_the_clients_counts_after_a_graceful_restart(cluster):
    first, second, third = cluster
    first.create_organization("acme", "ada")
    key, counts = first.create_key("ada", "api", "repositories"), Counter()

    def use(node):
        counts["Publishes"] += 1
        own = f"own{counts['Publishes']}"
        node.must_publish(package(own), key, "acme")
        for name in NAMES * 10:
            assert (
                node.request("GET", f"/repos/acme/tarballs/{own}-1.0.0.tar", key=key).status == 200
            )
            counts["Published here"] += 1
            response = node.request("GET", f"/tarballs/{name}-1.0.0.tar")
            is_cached = response.headers["x-cache"] != "MISS"
            counts["From the cache" if is_cached else "Cache misses"] += 1
            counts["Saved"] += len(response.body) * is_cached

    for node in (first, third, second):
        use(node)
    assert second.stop() == 0
    second.start()
    cluster.wait_until_healthy()
    for node in cluster:
        use(node)
    expected = {name: str(count) for name, count in counts.items()} | {
        "Saved": size(counts["Saved"])
    }
    for overview in map(overview_of, cluster):
        until(
            lambda page=overview: usage_rows(page())["Total"].items() >= expected.items(),
            str(expected),
        )
