"""A real Kubernetes API server and its controllers on loopback, with helm and kubectl."""

from __future__ import annotations

import base64
import http.client
import json
import os
import secrets
import ssl
import subprocess
from contextlib import ExitStack, closing, contextmanager

from tests.ports import free_ports
from tests.programs import require
from tests.support.node import ROOT, run
from tests.support.polling import until

CONTROLLERS = "statefulset,job,serviceaccount,garbagecollector,pvc-protection"


class ControlPlane:
    def __init__(self, folder, port):
        self.folder, self.port, self.token = folder, port, secrets.token_hex(16)
        self.authority = folder / "certs/apiserver.crt"

    def kubeconfig(self, namespace):
        server = {
            "server": f"https://127.0.0.1:{self.port}",
            "certificate-authority": str(self.authority),
        }
        context = {"cluster": "test", "user": "test", "namespace": namespace}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": context}],
            "current-context": "test",
        }
        path = self.folder / f"{namespace}.kubeconfig"
        path.write_text(json.dumps(config))
        return path

    def request(self, method, path, value=None):
        """Return the response's JSON, or None for 404."""
        context = ssl.create_default_context(cafile=self.authority)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        connection = http.client.HTTPSConnection(
            "127.0.0.1", self.port, context=context, timeout=60
        )
        with closing(connection):
            connection.request(method, path, value and json.dumps(value), headers)
            response = connection.getresponse()
            body = response.read()
        if response.status == 404:
            return None
        if response.status >= 400:
            raise http.client.HTTPException(f"{method} {path}: {response.status} {body!r}")
        return json.loads(body) if body.startswith(b"{") else body

    def serves(self, path):
        try:
            return self.request("GET", path)
        except (OSError, http.client.HTTPException):
            return None


class Namespace:
    """A new namespace that enforces the restricted Pod Security Standard."""

    def __init__(self, plane):
        self.plane, self.name = plane, f"hubs-{secrets.token_hex(4)}"
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        metadata = {"name": self.name, "labels": labels}
        plane.request("POST", "/api/v1/namespaces", {"metadata": metadata})
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(plane.folder),
            "KUBECONFIG": str(plane.kubeconfig(self.name)),
        }

    def path(self, resource):
        group = "/apis/apps/v1" if resource.startswith("statefulsets") else "/api/v1"
        return f"{group}/namespaces/{self.name}/{resource}"

    def get(self, resource):
        return self.plane.request("GET", self.path(resource))

    def patch(self, resource, value):
        return self.plane.request("PATCH", self.path(resource), value)

    def secret(self, name):
        """The decoded content of a Secret; empty if it does not exist."""
        data = (self.get(f"secrets/{name}") or {}).get("data", {})
        return {key: base64.b64decode(value).decode() for key, value in data.items()}

    def run(self, *command, code=0):
        """Return the standard output, or the error output if a failure is expected."""
        done = run([str(word) for word in command], cwd=ROOT, environment=self.environment)
        assert done.code == code, (command, done.text)
        return done.stderr if code else done.stdout


@contextmanager
def daemon(folder, program, options):
    """Run a server in `folder`. Yields a function that waits for a condition while it runs."""
    require(program)
    log = folder / f"{program}.log"
    with log.open("wb") as output:
        process = subprocess.Popen(
            [program, *options.split()],
            cwd=folder,
            env={"PATH": os.environ["PATH"]},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
        )

    def wait(check, what):
        def checked():
            assert process.poll() is None, log.read_text()[-3000:]
            return check()

        return until(checked, what)

    try:
        yield wait
    finally:
        process.kill()
        process.wait()


@contextmanager
def running(folder):
    for program in ("openssl", "helm", "kubectl"):
        require(program)
    client, peer, port = free_ports(3)
    plane = ControlPlane(folder, port)
    (folder / "tokens").write_text(f"{plane.token},admin,1,system:masters\n")
    key = ["openssl", "genrsa", "-out", "accounts.key", "2048"]
    subprocess.run(key, cwd=folder, check=True, capture_output=True)
    etcd = f"http://127.0.0.1:{client}"
    with ExitStack() as stack:
        options = f"""--unsafe-no-fsync --listen-client-urls {etcd} --advertise-client-urls {etcd}
            --listen-peer-urls http://127.0.0.1:{peer}"""
        stack.enter_context(daemon(folder, "etcd", options))
        options = f"""--etcd-servers {etcd} --bind-address 127.0.0.1 --advertise-address 127.0.0.1
            --secure-port {port} --cert-dir certs --token-auth-file tokens
            --endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/20
            --service-account-issuer https://test --service-account-key-file accounts.key
            --service-account-signing-key-file accounts.key"""
        wait = stack.enter_context(daemon(folder, "kube-apiserver", options))
        wait(lambda: plane.serves("/readyz"), "the API server")
        options = f"""--kubeconfig {plane.kubeconfig("default").name} --secure-port 0
            --leader-elect=false --controllers {CONTROLLERS}"""
        wait = stack.enter_context(daemon(folder, "kube-controller-manager", options))
        account = "/api/v1/namespaces/default/serviceaccounts/default"
        wait(lambda: plane.serves(account), "the controllers")
        yield plane
