"""The commands of docs/operations/kubernetes.md, with real pods behind their Service."""

import json
import re
import secrets
import shutil
from pathlib import Path

import pytest

from hexhub import __version__
from tests.deploy import manual
from tests.deploy.backup_values import BACKUPS
from tests.deploy.containers import machine
from tests.deploy.containers.client import ALLOW_PUBLIC, CREATE_KEY, Client
from tests.support.node import ROOT
from tests.support.polling import until
from tests.upgrade.releases import PREVIOUS_VERSION

pytestmark = pytest.mark.long

VALUES = {
    "antiAffinity": "preferred",  # there is one Kubernetes node
    "settings": {"UPSTREAM_ENABLED": False, "HEXHUB_README_PICTURES": False},
}
DIAGNOSE = """kubectl get pods; kubectl get events | tail -n 15
    kubectl logs --prefix --tail 500 -l app.kubernetes.io/name=hexhub | grep -v '"request"' | tail -n 40"""
PODS = "kubectl get pods -l app.kubernetes.io/name=hexhub -o json"


def section(heading):
    return manual.blocks("operations/kubernetes.md", heading)


@pytest.fixture(scope="module")
def kubeconfig(archives):
    machine.require_programs("kubelet", "kube-proxy", "kube-scheduler", "coredns", "helm")
    machine.require_programs("/usr/lib/cni/bridge")
    with machine.running("kubernetes.sh", archives) as state:
        yield state / "kubeconfig"


@pytest.fixture
def shell(kubeconfig, tmp_path):
    """A directory with the chart, and a new namespace with restricted pod security."""
    shutil.copytree(ROOT / "k8s", tmp_path / "k8s")
    (tmp_path / "values.json").write_text(json.dumps(VALUES))
    shell = machine.Shell(tmp_path, {"KUBECONFIG": shutil.copy(kubeconfig, tmp_path)}, DIAGNOSE)
    name = f"hubs-{secrets.token_hex(4)}"
    shell(f"""kubectl create namespace {name}
        kubectl label namespace {name} pod-security.kubernetes.io/enforce=restricted
        kubectl config set-context --current --namespace {name}""")
    shell.until("kubectl get serviceaccount default")
    yield shell
    shell(f"kubectl delete namespace {name} --wait=false")


def pods(shell):
    return {pod["metadata"]["name"]: pod for pod in json.loads(shell(PODS))["items"]}


def ready_pods(shell):
    return {
        name: pod["metadata"]["uid"]
        for name, pod in pods(shell).items()
        if "deletionTimestamp" not in pod["metadata"]
        and any(each["ready"] for each in pod["status"].get("containerStatuses", ()))
    }


def wait_until_ready(shell, count=3):
    shell("kubectl rollout status statefulset/hexhub --timeout=5m")
    until(lambda: len(ready_pods(shell)) == len(pods(shell)) == count, shell.diagnosis, 300)


def install_command(chart="k8s/chart", options=""):
    return section("Install with Helm")[0].replace("k8s/chart", f"{chart} -f values.json {options}")


def connect(shell):
    """Wait for the pods, create the first administrator, and publish through the Service."""
    wait_until_ready(shell)
    shell(section("Install with Helm")[1])
    address = shell("kubectl get service hexhub -o jsonpath={.spec.clusterIP}")
    shell(f"kubectl exec hexhub-0 -- {ALLOW_PUBLIC}")
    return Client(address, 80, shell(f"kubectl exec hexhub-0 -- {CREATE_KEY}"))


def test_a_failed_installation_is_repaired_by_the_command_in_the_notes_and_the_log(shell):
    notes = shell(install_command().replace("example.com/hexhub", "example.com/typo"))
    until(lambda: len(pods(shell)) == 3, "three pods")
    correct = "--set image.repository=registry.example.com/hexhub"
    upgraded = shell(f"helm upgrade hexhub k8s/chart --reuse-values {correct}")
    (repair,) = re.findall(r"kubectl .* delete pod .*", notes)
    assert repair in upgraded
    until(lambda: repair in shell.try_run("kubectl logs hexhub-2").stdout, shell.diagnosis)
    assert not ready_pods(shell)

    (documented,) = section("Correct a failed installation")
    assert documented.strip() == re.sub(r" -n \S+", "", repair)
    shell(repair)
    connect(shell).assert_hub_is_whole()


def test_the_same_command_repairs_the_plain_manifests(shell):
    def replace(name, old, new):
        file = Path(shell.folder, "k8s", name)
        assert re.search(old, file.read_text(), re.S)
        file.write_text(re.sub(old, new, file.read_text(), flags=re.S))

    replace("secret.yaml", '""', secrets.token_hex(32))
    replace("statefulset.yaml", "hexhub:latest", f"registry.example.com/hexhub:{__version__}")
    replace("config.yaml", "\ndata:\n", '\ndata:\n  UPSTREAM_ENABLED: "false"\n')
    shell("kubectl apply -k k8s/")
    shell.until("kubectl get pods -o yaml | grep anti-affinity")
    replace("statefulset.yaml", "      affinity:.*?(?=      containers:)", "")
    shell("kubectl apply -k k8s/")
    for _ in range(2):  # the page repeats it after a change of the anti-affinity
        shell(*section("Correct a failed installation"))
    connect(shell).assert_hub_is_whole()


def test_an_upgrade_from_the_last_release_fails_no_fetch(shell, released_charts):
    install = install_command(released_charts[PREVIOUS_VERSION])
    shell(install.replace(f"={__version__}", f"={PREVIOUS_VERSION}"))
    client = connect(shell)
    upgrade, _ = section("Upgrade and roll back")
    with client.traffic("upgrade") as (fetches, _):
        shell(upgrade)
    assert not fetches.failures
    status = json.loads(shell("kubectl exec hexhub-0 -- hexhub cluster status --json"))
    assert [each["version"] for each in status["members"]] == [__version__] * 3


def test_a_rollout_is_refused_beside_an_unready_voter_unless_it_is_a_repair(shell):
    def upgrade(options):
        return shell.try_run(f"helm upgrade hexhub k8s/chart --reuse-values {options}")

    shell(install_command())
    client = connect(shell)
    with client.traffic("broken release") as (fetches, _):
        for repair in (f"--set image.tag={__version__}", None):
            assert upgrade("--set image.tag=9.9.9").code == 0
            shell.until("kubectl get pod hexhub-2 | grep Image")
            if repair:
                assert upgrade(repair).code == 0
            else:
                shell(section("Upgrade and roll back")[1])
            wait_until_ready(shell)
    assert not fetches.failures

    shell("kubectl exec hexhub-1 -- hexhub cluster drain")
    shell("kubectl wait statefulset/hexhub --for=jsonpath={.status.readyReplicas}=2 --timeout=2m")
    before, restart = ready_pods(shell), "--set settings.LOG_LEVEL=warning"
    assert upgrade("--set readReplicas.storage.size=1Gi").code == 0
    refused = upgrade(restart)
    assert "hexhub-1 is not ready" in refused.stderr
    assert ready_pods(shell) == before
    (confirm,) = re.findall(r"--set confirmRestart=\d+", refused.stderr)
    shell("kubectl exec hexhub-1 -- hexhub cluster undrain")
    wait_until_ready(shell)
    assert upgrade(f"{restart} {confirm}").code == 0
    wait_until_ready(shell)
    client.assert_hub_is_whole()


def test_a_lost_volume_and_scaling_fail_no_fetch(shell):
    shell(install_command())
    client = connect(shell)
    with client.traffic("lost volume") as (fetches, _):
        shell("kubectl delete pvc data-hexhub-1 --wait=false; kubectl delete pod hexhub-1")
        shell.until("kubectl logs hexhub-1 | grep 'already exists'")
        assert "hexhub-1" not in ready_pods(shell)
        shell(*section("Replace a lost volume"))
        wait_until_ready(shell)
    assert not fetches.failures

    for name, commands, count in zip(
        ("down", "up"), section("Scale down and up"), (1, 3), strict=True
    ):
        with client.traffic(f"scale {name}") as (fetches, _):
            shell(commands)
            wait_until_ready(shell, count)
        assert not fetches.failures


def test_the_hub_recovers_from_its_last_volume(shell):
    shell(install_command())
    client = connect(shell)
    shell("""kubectl exec hexhub-2 -- hexhub cluster status --wait
        kubectl delete pvc data-hexhub-0 data-hexhub-1 --wait=false
        kubectl delete pod hexhub-0 hexhub-1""")
    recover, start = section("Recover from a surviving volume")
    output = shell(recover)
    assert "Complete" in output.splitlines(), output
    shell(start)
    assert len(ready_pods(shell)) == 3
    client.assert_hub_is_whole()


def test_volumes_are_enlarged_for_the_values_of_a_complete_mirror(shell):
    shell(install_command())
    client = connect(shell)
    before = ready_pods(shell)
    expand, delete_volume = section("Enlarge the volumes")
    shell("""kubectl patch storageclass local -p '{"allowVolumeExpansion": true}'""")
    with client.traffic("larger volumes") as (fetches, _):
        shell(expand)
        wait_until_ready(shell)
        assert ready_pods(shell) == before
        shell(delete_volume)
        shell.until("kubectl logs hexhub-1 | grep 'already exists'")
        assert "already exists" in shell.try_run("kubectl exec hexhub-1 -- hexhub status").stderr
        shell(*section("Replace a lost volume"))
    assert not fetches.failures
    sizes = shell("kubectl get pvc -o jsonpath={.items[*].spec.resources.requests.storage}")
    assert sizes.split() == ["50Gi"] * 3

    page = (ROOT / "docs/operations/kubernetes.md").read_text()
    (values,) = re.findall(r"```yaml\n(settings: {HEXHUB_MIRROR_COMPLETE.*?)```", page, re.S)
    (shell.folder / "mirror.yaml").write_text(values)
    shell("helm upgrade hexhub k8s/chart --reuse-values -f mirror.yaml")
    wait_until_ready(shell)
    client.assert_hub_is_whole()


def test_a_backup_from_before_a_rotation_restores_the_hub(shell):
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "backups"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }
    (shell.folder / "backups.json").write_text(json.dumps(BACKUPS))
    shell(f"echo '{json.dumps(claim)}' | kubectl create -f -")
    shell(install_command(options="-f backups.json"))
    client = connect(shell)
    shell.until("kubectl exec hexhub-0 -- hexhub backup run")  # a scheduled one may be running
    backed_up, print_secret = client.published.copy(), section("Install with Helm")[3]
    old = shell(print_secret)

    before = set(ready_pods(shell).values())
    with client.traffic("rotation"):
        shell(
            "".join(
                manual.blocks(
                    "operations/secret-rotation.md", "Rotate the root secret on Kubernetes"
                )
            )
        )
        wait_until_ready(shell)
    assert not before & set(ready_pods(shell).values())
    assert shell(print_secret) != old

    shell("""kubectl scale statefulset hexhub --replicas=0
        kubectl delete pvc data-hexhub-0 data-hexhub-1 data-hexhub-2
        kubectl scale statefulset hexhub --replicas=3""")
    for number in range(3):
        status = f"kubectl exec hexhub-{number} -- hexhub cluster status 2>&1 || true"
        shell.until(f"({status}) | grep 'hexhub backup restore'")
    assert not ready_pods(shell)
    restore, start, take_over = section("Restore a backup")
    output = shell(restore.replace("s3://hexhub-backups/production", "/backups"))
    assert "Complete" in output.splitlines(), output
    shell(start)
    wait_until_ready(shell)
    shell(take_over)
    client.published = backed_up
    client.assert_hub_is_whole()
