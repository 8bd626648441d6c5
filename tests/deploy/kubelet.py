"""Runs the pods of a namespace as local processes, with their own environment and volumes.

It replaces what needs a container runtime: the checkout is the image, directories are the volumes,
loopback ports and static membership replace cluster DNS, and a wrapper serves `kubectl exec` and
`kubectl logs`. Every other kubectl command reaches the API server.
"""

from __future__ import annotations

import http.client
import os
import re
import shlex
import shutil
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import cache

from tests.ports import free_ports
from tests.support.node import ROOT, STOP_S, request

VOTERS = ("hexhub-0", "hexhub-1", "hexhub-2")
WRAPPER = """#!/usr/bin/env bash
case $1 in
  exec) shift; [ "$1" != -i ] || shift; pod=$1; shift 2; exec bash "{pods}/$pod/exec" "$@" ;;
  logs) exec cat "{pods}/${{2#job/}}"-*/log ;;
  *) exec {kubectl} "$@" ;;
esac
"""


def secret_files(namespace, volume):
    """The files that a volume takes from Secrets. As in the kubelet, a later source wins."""
    sources = [source["secret"] for source in volume.get("projected", {}).get("sources", ())]
    if "secret" in volume:
        sources.append({"name": volume["secret"]["secretName"]})
    files = {}
    for source in sources:
        found = namespace.secret(source["name"])
        assert found or source.get("optional"), f"the Secret {source['name']} is missing"
        files |= found
    return files


@dataclass
class Container:
    name: str
    process: subprocess.Popen
    status: dict | None = None

    def stop(self):
        self.process.terminate()
        try:
            self.process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()


class Kubelet:
    def __init__(self, namespace, folder):
        self.namespace, self.folder = namespace, folder
        self.containers = {}
        self.task = None
        self.ports = cache(lambda pod: free_ports(2))
        """The HTTP port and the cluster port of a pod."""
        self.bin = folder / "bin"
        self.bin.mkdir(parents=True)
        scripts = {
            "kubectl": WRAPPER.format(pods=folder / "pods", kubectl=shutil.which("kubectl")),
            "hexhub": f'#!/bin/sh\nPYTHONPATH="{ROOT}" exec "{sys.executable}" -m hexhub "$@"\n',
        }
        for name, text in scripts.items():
            (self.bin / name).write_text(text)
            (self.bin / name).chmod(0o755)
        for pod in VOTERS:
            self.ports(pod)

    def check(self):
        """Raise the error that stopped the kubelet, such as a node's exit."""
        if self.task.done():
            self.task.result()

    def logs(self):
        files = sorted(self.folder.glob("pods/*/log"))
        return "\n".join(f"{file.parent.name}:\n{file.read_text()[-2000:]}" for file in files)

    def sync(self):
        pods = {pod["metadata"]["uid"]: pod for pod in self.namespace.get("pods")["items"]}
        self.stop(self.containers.keys() - pods.keys())
        for uid, pod in pods.items():
            if uid not in self.containers:
                self.containers[uid] = self._start(pod)
            container = self.containers[uid]
            status = self._status(pod, container)
            if status != container.status:
                self._report(uid, container, status)

    def stop(self, uids):
        with ThreadPoolExecutor() as pool:
            list(pool.map(Container.stop, [self.containers.pop(uid) for uid in list(uids)]))

    def _report(self, uid, container, status):
        update = {"metadata": {"uid": uid}, "status": status}
        try:
            self.namespace.patch(f"pods/{container.name}/status", update)
        except http.client.HTTPException:
            pod = self.namespace.get(f"pods/{container.name}")
            if pod and pod["metadata"]["uid"] == uid:  # otherwise, it was replaced meanwhile
                raise
        container.status = status

    def _status(self, pod, container):
        code, ready = container.process.poll(), False
        if pod["spec"]["restartPolicy"] == "Never":
            return {"phase": {None: "Running", 0: "Succeeded"}.get(code, "Failed")}
        assert code is None, f"{container.name} exited with {code}\n{self.logs()}"
        path = pod["spec"]["containers"][0]["readinessProbe"]["httpGet"]["path"]
        with suppress(OSError, http.client.HTTPException):
            ready = request(self.ports(container.name)[0], "GET", path).status == 200
        return {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}]}

    def _start(self, pod):
        name = pod["metadata"]["name"]
        (container,) = pod["spec"]["containers"]
        root = self.folder / "pods" / name
        root.mkdir(parents=True, exist_ok=True)
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        mounts = {
            mount["mountPath"]: self._mount(volumes[mount["name"]], root)
            for mount in container["volumeMounts"]
        }
        mounted = re.compile(rf"^({'|'.join(mounts)})(?=/|$)")

        def local(text):
            return mounted.sub(lambda found: str(mounts[found[1]]), text)

        given = {key: local(text) for key, text in self._environment(pod, container).items()}
        words = [f"{key}={text}" for key, text in (given | self._network(name, given)).items()]
        words += [f"PATH={self.bin}:{os.environ['PATH']}", f"HOME={given['DATA_DIR']}"]
        (root / "exec").write_text(f'cd "{root}" && exec env -i {shlex.join(words)} "$@"\n')
        command = [local(word) for word in container.get("command", ["hexhub", "serve"])]
        with (root / "log").open("ab") as log:
            process = subprocess.Popen(
                ["bash", root / "exec", *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        return Container(name, process)

    def _mount(self, volume, root):
        if claim := volume.get("persistentVolumeClaim"):
            found = self.namespace.get(f"persistentvolumeclaims/{claim['claimName']}")
            folder = self.folder / "volumes" / found["metadata"]["uid"]
            folder.mkdir(parents=True, exist_ok=True)
            return folder
        files = secret_files(self.namespace, volume)
        folder = root / volume["name"]
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        for name, text in files.items():
            (folder / name).write_text(text)
            (folder / name).chmod(0o440)
        return folder

    def _environment(self, pod, container):
        given = {}
        for source in container["envFrom"]:
            given |= self.namespace.get(f"configmaps/{source['configMapRef']['name']}")["data"]
        for variable in container["env"]:
            source = variable.get("valueFrom", {})
            if "fieldRef" in source:
                text = pod["metadata"][source["fieldRef"]["fieldPath"].removeprefix("metadata.")]
            elif key := source.get("secretKeyRef"):
                text = self.namespace.secret(key["name"])[key["key"]]
            else:
                text = re.sub(r"\$\((\w+)\)", lambda found: given[found[1]], variable["value"])
            given[variable["name"]] = text
        return given

    def _network(self, pod, given):
        voters = VOTERS[: int(given["CLUSTER_EXPECT"])]
        return {
            "PORT": self.ports(pod)[0],
            "CLUSTER_PORT": self.ports(pod)[1],
            "CLUSTER_ADVERTISE": "127.0.0.1",
            "CLUSTER_DISCOVERY_TYPE": "nodes",
            "CLUSTER_NODES": ",".join(f"{each}@127.0.0.1:{self.ports(each)[1]}" for each in voters),
            "UPSTREAM_ENABLED": "false",
            "HEXHUB_README_PICTURES": "false",
        }


@contextmanager
def running(namespace, folder):
    kubelet, stopping = Kubelet(namespace, folder), threading.Event()

    def loop():
        while not stopping.wait(0.2):
            kubelet.sync()

    with ThreadPoolExecutor(1) as pool:
        kubelet.task = pool.submit(loop)
        try:
            yield kubelet
        finally:
            stopping.set()
            try:
                kubelet.task.result()
            finally:
                kubelet.stop(kubelet.containers)
