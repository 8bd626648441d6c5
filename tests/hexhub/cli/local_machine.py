"""A simulated machine with a service and local nodes."""

from __future__ import annotations

import json

import pytest

from hexhub.config import data_directories, service_paths
from hexhub.runtime.local import nodes
from tests.hexhub.cli.commands import run


class Machine:
    """An installed package, a user's home, and the service's directories."""

    def __init__(self, folder):
        self.folder = folder
        self.home = folder / "home/.local/share/hexhub"
        self.data, self.etc = folder / "data", folder / "etc"
        self.running = {}
        self.etc.mkdir()

    def run(self, *arguments, **environ):
        return run(*arguments, environ={"HOME": str(self.folder / "home")} | environ)

    def settings(self, *arguments, **environ):
        output = self.run("config", "show", "--json", *arguments, **environ)
        assert output.code == 0, output
        return {row["name"]: row["value"] for row in json.loads(output.out)}

    def write(self, name, text):
        (self.etc / name).parent.mkdir(exist_ok=True)
        (self.etc / name).write_text(text)

    def register(self, home, data_dir, pid=0, port=4000):
        node = nodes.RunningNode(data_dir.name, pid, "127.0.0.1", port, "", str(data_dir))
        data_dir.mkdir(parents=True, exist_ok=True)
        self.running.setdefault(home, []).append(node)


@pytest.fixture
def machine(tmp_path, monkeypatch):
    machine = Machine(tmp_path)
    monkeypatch.setattr(data_directories, "_ROOT", tmp_path / "site-packages")
    monkeypatch.setattr(service_paths, "DATA", machine.data)
    monkeypatch.setattr(service_paths, "SETTINGS", machine.etc)
    monkeypatch.setattr(service_paths, "UNIT", machine.etc / "hexhub.service")
    monkeypatch.setattr(nodes, "nodes", lambda home: machine.running.get(home, []))
    monkeypatch.chdir(tmp_path)
    return machine
