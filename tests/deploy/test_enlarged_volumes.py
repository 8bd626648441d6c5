"""The guide's commands that enlarge the volumes, on a real Kubernetes API server without kubelets."""

import shlex

import pytest

from tests.deploy import manual
from tests.deploy.chart import CHART
from tests.support.polling import until

UPGRADE = ("helm", "upgrade", "hexhub", CHART, "--reuse-values")


def documented_commands():
    """An unbound claim cannot be patched."""
    lines = manual.blocks("operations/kubernetes.md", "Enlarge the volumes")[0].splitlines()
    return [shlex.split(line) for line in lines if " patch " not in line]


def pods(namespace):
    return {each["metadata"]["uid"] for each in namespace.get("pods")["items"]}


def claim_size(namespace, name):
    (claim,) = namespace.get(f"statefulsets/{name}")["spec"]["volumeClaimTemplates"]
    return claim["spec"]["resources"]["requests"]["storage"]


@pytest.mark.parametrize("replicas", [0, 1])
def test_a_routine_upgrade_succeeds_after_the_enlargement(namespace, replicas):
    namespace.run("helm", "install", "hexhub", CHART, f"--set=readReplicas.count={replicas}")
    until(lambda: len(pods(namespace)) == 3 + replicas, "the pods")
    before = pods(namespace)
    for command in documented_commands():
        namespace.run(*command)
    names = ("hexhub", "hexhub-replica")[: 1 + replicas]
    assert ({claim_size(namespace, name) for name in names}, pods(namespace)) == ({"50Gi"}, before)
    namespace.run(*UPGRADE, "--set=settings.LOG_LEVEL=info")


def test_the_enlargement_retains_the_voters_that_kubectl_scale_added(namespace):
    namespace.run("helm", "install", "hexhub", CHART)
    namespace.run("kubectl", "scale", "statefulset", "hexhub", "--replicas=5")
    until(lambda: len(pods(namespace)) == 5, "the pods")
    before, (delete, upgrade) = pods(namespace), documented_commands()
    namespace.run(*delete)
    assert "set replicas to their number" in namespace.run(*upgrade, code=1)
    namespace.run(*upgrade, "--set=replicas=5")
    assert (claim_size(namespace, "hexhub"), pods(namespace)) == ("50Gi", before)
