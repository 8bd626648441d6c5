"""A minimal Kubernetes API on loopback: enough for `kubectl apply` and Helm's `lookup`."""

from __future__ import annotations

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

RESOURCES = {
    "v1": {"configmaps": "ConfigMap", "pods": "Pod", "secrets": "Secret", "services": "Service"},
    "apps/v1": {"statefulsets": "StatefulSet"},
    "policy/v1": {"poddisruptionbudgets": "PodDisruptionBudget"},
    "networking.k8s.io/v1": {"networkpolicies": "NetworkPolicy"},
}


def _discovery():
    groups = [
        {"name": name.removesuffix("/v1"), "versions": [{"groupVersion": name, "version": "v1"}]}
        for name in RESOURCES
        if name != "v1"
    ]
    paths = {
        "/version": {"major": "1", "minor": "32", "gitVersion": "v1.32.0"},
        "/api": {"versions": ["v1"]},
        "/apis": {"groups": groups},
    }
    for version, kinds in RESOURCES.items():
        resources = [
            {"name": name, "kind": kind, "namespaced": True, "verbs": ["get", "create"]}
            for name, kind in kinds.items()
        ]
        path = "/api/v1" if version == "v1" else f"/apis/{version}"
        paths[path] = {"groupVersion": version, "resources": resources}
    return paths


@contextmanager
def serving(kubeconfig):
    """Write a kubeconfig for a new server, and yield the server's objects by path."""
    objects, discovery = {}, _discovery()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            found = (discovery | objects).get(self.path.partition("?")[0])
            self.respond(200 if found else 404, found or {})

        def do_POST(self):
            value = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            objects[f"{self.path.partition('?')[0]}/{value['metadata']['name']}"] = value
            self.respond(201, value)

        def respond(self, status, value):
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(value).encode())

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        config = {
            "clusters": [
                {"name": "test", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
            ],
            "contexts": [{"name": "test", "context": {"cluster": "test", "namespace": "default"}}],
            "current-context": "test",
        }
        kubeconfig.write_text(json.dumps(config))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield objects
        finally:
            server.shutdown()
