"""Read replicas in the Helm chart: what selects them, and what they leave unchanged."""

from __future__ import annotations

import pytest

from hexhub.config import load
from tests.deploy.chart import SETS, egress, objects

VOTERS, REPLICAS = "hexhub", "hexhub-replica"
VALUES = SETS["read replicas"]


@pytest.fixture(scope="module")
def chart():
    return objects(VALUES)


def selected(chart, selector):
    """Return the StatefulSets whose pods match a label selector."""
    rules = [(key, [value]) for key, value in selector.get("matchLabels", {}).items()]
    rules += [(rule["key"], rule["values"]) for rule in selector.get("matchExpressions", [])]
    found = set()
    for name in (VOTERS, REPLICAS):
        labels = chart["StatefulSet", name]["spec"]["template"]["metadata"]["labels"]
        if all(labels.get(key) in values for key, values in rules):
            found.add(name)
    return found


@pytest.mark.parametrize("name", [VOTERS, REPLICAS])
def test_each_role_has_its_own_budget_and_services(chart, name):
    for kind in ("StatefulSet", "PodDisruptionBudget"):
        assert selected(chart, chart[kind, name]["spec"]["selector"]) == {name}
    for service in (name, chart["StatefulSet", name]["spec"]["serviceName"]):
        labels = chart["Service", service]["spec"]["selector"]
        assert selected(chart, {"matchLabels": labels}) == {name}


def test_the_network_policy_and_monitoring_cover_both_roles(chart):
    policy = chart["NetworkPolicy", VOTERS]["spec"]
    for selector in (
        policy["podSelector"],
        policy["ingress"][1]["from"][0]["podSelector"],
        policy["egress"][1]["to"][0]["podSelector"],
        chart["ServiceMonitor", VOTERS]["spec"]["selector"],
    ):
        assert selected(chart, selector) == {VOTERS, REPLICAS}
    assert 3129 in egress(chart)


def test_scaling_restarts_no_pod_and_does_not_affect_bootstrap(chart):
    none = objects(VALUES | {"readReplicas": {}})
    assert not [name for _, name in none if name.startswith(REPLICAS)]
    for kind in ("StatefulSet", "ConfigMap", "PodDisruptionBudget", "Service"):
        assert chart[kind, VOTERS] == none[kind, VOTERS]
    more = objects(VALUES | {"readReplicas": VALUES["readReplicas"] | {"count": 5}})
    expected = chart["StatefulSet", REPLICAS]["spec"] | {"replicas": 5}
    assert more["StatefulSet", REPLICAS]["spec"] == expected


def test_a_replica_discovers_the_voters_and_inherits_their_values(chart, tmp_path):
    spec = chart["StatefulSet", REPLICAS]["spec"]
    (container,) = spec["template"]["spec"]["containers"]
    own = {each["name"]: each["value"] for each in container["env"] if "value" in each}
    assert f".{spec['serviceName']}." in own.pop("CLUSTER_ADVERTISE")
    del own["SECRET_KEY_BASE_FILE"]
    shared = chart["ConfigMap", container["envFrom"][0]["configMapRef"]["name"]]["data"]
    config = load(shared | own | {"SECRET_KEY_BASE": "a" * 64}, checkout=tmp_path)
    assert (config.cluster_role, config.cluster_dns_hostname) == ("replica", "hexhub-peers")
    assert config.replica_cache_size == 40 << 30
    assert spec["template"]["spec"]["nodeSelector"] == {"pool": "ci"}
    assert container["resources"]["limits"] == {"memory": "1Gi"}
    claim = spec["volumeClaimTemplates"][0]["spec"]
    assert (claim["storageClassName"], claim["resources"]["requests"]["storage"]) == ("gp3", "50Gi")


def test_a_client_stays_on_one_replica(chart):
    assert chart["Service", REPLICAS]["spec"]["sessionAffinity"] == "ClientIP"
