"""The wheel installs with constraints.txt and runs on the newest Python."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.hexhub.packages import docs, package
from tests.programs import require
from tests.support.node import ROOT, RunningNode
from tests.support.wheel import build_wheel

IMPORT_EVERY_MODULE = """
import importlib, pkgutil, cluster, hexhub
for package in (cluster, hexhub):
    assert "site-packages" in package.__file__
    for module in pkgutil.walk_packages(package.__path__, package.__name__ + "."):
        importlib.import_module(module.name)
"""


def run(*command, cwd):
    environment = {name: text for name, text in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run(
        command, cwd=cwd, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    """The interpreter of an environment that has only the wheel and its dependencies."""
    require("newest-python")
    folder = tmp_path_factory.mktemp("wheel")
    wheel = build_wheel(tmp_path_factory)
    run(os.path.realpath(shutil.which("newest-python")), "-m", "venv", "venv", cwd=folder)
    python = folder / "venv/bin/python"
    install = ("-m", "pip", "install", "--no-compile", "-c", ROOT / "constraints.txt")
    run(python, *install, f"{wheel}[diagrams,otel,s3]", cwd=folder)
    return python


def test_every_module_imports_without_a_warning(python, tmp_path):
    run(python, "-W", "error", "-c", IMPORT_EVERY_MODULE, cwd=tmp_path)


def test_a_node_publishes_serves_and_restarts(python, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "executable", str(python))
    tarball = package("oak")
    node = RunningNode(tmp_path, {"WORKERS": "2"}, root=tmp_path)
    try:
        node.create_user("mara")
        node.operator("PUT", "/public-packages", allowed=True)
        key = node.create_key("mara", "api")
        node.must_publish(tarball, key)
        uploaded = node.request(
            "POST", "/api/packages/oak/releases/1.0.0/docs", key=key, body=docs()
        )
        assert uploaded.status == 201
        for path in ("/", "/help", "/packages/oak", "/names", "/metrics", "/health"):
            assert node.request("GET", path).status == 200, path
        for image in ("diagrams/topology.svg", "screenshots/package-light.webp"):
            assert node.request("GET", f"/help/manual/{image}").status == 200, image
        node.command("backup", "create", str(tmp_path / "backup.tar.gz"), "--without-secrets")
        assert node.stop() == 0
        node.restart()
        assert node.request("GET", "/tarballs/oak-1.0.0.tar").body == tarball
    finally:
        assert node.stop() == 0
    assert "Traceback" not in node.log_text()
    assert "Warning" not in node.log_text()
