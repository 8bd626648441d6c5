"""The commands of docs/operations/kubernetes.md, on a real API server with running nodes."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess

import pytest

from hexhub import __version__
from tests.deploy import kubelet, manual
from tests.deploy.backup_values import BACKUPS
from tests.deploy.chart import CHART
from tests.support import packages
from tests.support.node import ROOT, request
from tests.support.polling import until

pytestmark = pytest.mark.timeout(900)

TARBALL = packages.tarball("oak", "1.0.0", packages.mix_project("oak", "1.0.0"))


def section(heading):
    return manual.blocks("operations/kubernetes.md", heading)


class Operator:
    """A shell in a directory with the chart."""

    def __init__(self, namespace, nodes, folder):
        self.namespace, self.nodes, self.folder = namespace, nodes, folder
        shutil.copytree(ROOT / "k8s", folder / "k8s")

    def shell(self, script):
        environment = self.namespace.environment.copy()
        environment["PATH"] = f"{self.nodes.bin}:{environment['PATH']}"
        command = ["bash", "-euo", "pipefail", "-c", script]
        output, errors = self.folder / "stdout", self.folder / "stderr"
        with output.open("w") as stdout, errors.open("w") as stderr:
            process = subprocess.Popen(
                command,
                cwd=self.folder,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,
            )
        try:
            until(lambda: self.nodes.check() or process.poll() is not None, script, 400)
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        assert process.returncode == 0, f"{script}\n{errors.read_text()}\n{self.nodes.logs()}"
        return output.read_text()

    def pods(self):
        return {pod["metadata"]["uid"] for pod in self.namespace.get("pods")["items"]}

    def wait_until_ready(self, voters=kubelet.VOTERS):
        def replaced():
            """The StatefulSet's status lags behind deleted pods, so read the pods themselves."""
            self.nodes.check()
            pods = self.namespace.get("pods")["items"]
            states = {
                pod["metadata"]["name"]: [
                    each["status"] for each in pod["status"].get("conditions", ())
                ]
                for pod in pods
                if "controller-revision-hash" in pod["metadata"]["labels"]
            }
            return states == {name: ["True"] for name in voters}

        self.shell("kubectl rollout status statefulset/hexhub --timeout=5m")
        until(replaced, "the pods are ready")
        for pod in voters:
            until(lambda pod=pod: self.get(pod, "/health/ready") is not None, f"{pod} is ready")

    def get(self, pod, path):
        with contextlib.suppress(OSError):
            response = request(self.nodes.ports(pod)[0], "GET", path)
            return response.body if response.status == 200 else None

    def awaits_restore(self, pod):
        status = self.shell(f"kubectl exec {pod} -- hexhub cluster status 2>&1 || true")
        return "hexhub backup restore" in status

    def publish(self):
        self.shell("kubectl exec hexhub-0 -- hexhub package public allow")
        create = "hexhub key create ci --user mara --permission api:write --json"
        key = json.loads(self.shell(f"kubectl exec hexhub-0 -- {create}"))["secret"]
        headers = {"content-type": "application/octet-stream"}
        port = self.nodes.ports("hexhub-0")[0]
        response = request(port, "POST", "/api/publish", key=key, body=TARBALL, headers=headers)
        assert response.status == 201, response.body

    def wait_for_package(self):
        self.wait_until_ready()
        for pod in kubelet.VOTERS:
            path = "/tarballs/oak-1.0.0.tar"
            until(lambda pod=pod, path=path: self.get(pod, path) == TARBALL, f"{pod} serves oak")


@pytest.fixture
def operator(namespace, tmp_path):
    with kubelet.running(namespace, tmp_path / "kubelet") as nodes:
        yield Operator(namespace, nodes, tmp_path)


def test_the_documented_upgrade_rotation_and_rollback_preserve_the_hub(operator, released_charts):
    namespace = operator.namespace
    install = ("helm", "install", "hexhub", released_charts["0.3.0"])
    namespace.run(*install, "--set=url=https://hex.example.com")
    operator.wait_until_ready()
    operator.shell(section("Install with Helm")[1])
    operator.publish()
    old, pods = namespace.secret("hexhub"), operator.pods()

    upgrade, rollback = section("Upgrade and roll back")
    operator.shell(upgrade)
    assert not pods & operator.pods()
    image = namespace.get("pods/hexhub-0")["spec"]["containers"][0]["image"]
    assert image == f"hexhub:{__version__}"
    assert namespace.secret("hexhub") == old

    prepare, rotate, clean_up = manual.blocks(
        "operations/secret-rotation.md", "Rotate the root secret on Kubernetes"
    )
    interrupted = rotate.partition(" &&\n")[0]  # after `secret rotate`
    operator.shell(f"{prepare}{interrupted}\n{rotate}{clean_up}")
    (saved,) = (operator.folder / "root-secret").iterdir()
    new = {"secret_key_base": saved.read_text()}
    assert namespace.secret("hexhub") == new != old
    assert "hexhub-root-secret-" not in namespace.run("kubectl", "get", "secrets")
    operator.wait_for_package()
    history = json.loads(namespace.run("helm", "history", "hexhub", "--output=json"))
    assert [revision["chart"] for revision in history] == [f"hexhub-{__version__}"]

    namespace.run("helm", "upgrade", "hexhub", CHART, "--reuse-values")
    operator.shell(rollback)
    assert namespace.secret("hexhub") == new
    operator.shell("kubectl delete pod hexhub-1")
    operator.wait_for_package()


def test_the_documented_installation_restore_and_scaling_preserve_packages(operator):
    namespace = operator.namespace
    claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    claims = namespace.path("persistentvolumeclaims")
    namespace.plane.request("POST", claims, {"metadata": {"name": "backups"}, "spec": claim})
    (operator.folder / "backups.json").write_text(json.dumps(BACKUPS))
    install, create_user, _, print_secret = section("Install with Helm")
    operator.shell(install.replace("k8s/chart", "k8s/chart -f backups.json"))
    operator.wait_until_ready()
    operator.shell(create_user)
    assert operator.shell(print_secret) == namespace.secret("hexhub")["secret_key_base"]
    operator.publish()
    public_key = operator.get("hexhub-0", "/public_key")
    backup = "kubectl exec hexhub-0 -- hexhub backup run || true"
    # The first scheduled backup may be running, which refuses a second one.
    until(lambda: "created" in operator.shell(backup), "a backup")

    operator.shell(
        """kubectl scale statefulset hexhub --replicas=0
        kubectl wait --for=delete pod/hexhub-0 pod/hexhub-1 pod/hexhub-2 --timeout=5m
        kubectl delete pvc data-hexhub-0 data-hexhub-1 data-hexhub-2
        kubectl scale statefulset hexhub --replicas=3"""
    )
    for pod in kubelet.VOTERS:
        until(lambda pod=pod: operator.awaits_restore(pod), f"{pod} finds the backups", 300)
        assert operator.get(pod, "/public_key") is None
    restore, start, take_over = section("Restore a backup")
    url = "s3://hexhub-backups/production"
    invalid = "/backups,restore.passphraseFile=/run/secrets/hexhub/misspelled"
    output = operator.shell(restore.replace(url, invalid))
    assert "Failed" in output.splitlines()
    assert "misspelled" in output
    output = operator.shell(restore.replace(url, "/backups"))
    assert "Complete" in output.splitlines(), output
    for block in (start, take_over):
        operator.shell(block)
        operator.wait_for_package()
    assert operator.get("hexhub-2", "/public_key") == public_key

    down, up = section("Scale down and up")
    operator.shell(down)
    operator.wait_until_ready(["hexhub-0"])
    operator.shell(up)
    operator.wait_for_package()


def test_helm_adopts_the_plain_manifests(namespace, tmp_path):
    folder = shutil.copytree(ROOT / "k8s", tmp_path / "k8s")
    secret = folder / "secret.yaml"
    secret.write_text(secret.read_text().replace('""', "a" * 64))
    namespace.run("kubectl", "apply", "-k", folder)
    (tmp_path / "values.yaml").write_text("url: https://hex.example.com")
    (adopt,) = manual.blocks("reference/kubernetes.md", "Move from the manifests to Helm")
    if "--server-side" not in namespace.run("helm", "install", "--help"):
        adopt = adopt.replace(" --server-side=false", "")
    namespace.run("bash", "-ec", f"cd '{tmp_path}'; {adopt}")
    namespace.run("helm", "upgrade", "hexhub", CHART, "--reset-values")
    assert namespace.secret("hexhub") == {"secret_key_base": "a" * 64}
