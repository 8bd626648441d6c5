"""Every command is registered, and is imported lazily."""

from __future__ import annotations

import re
import subprocess
import sys
from importlib import import_module
from pkgutil import walk_packages

import hexhub.cli
from hexhub.cli import hexhub as root


def test_every_declared_command_is_registered() -> None:
    modules = [
        import_module(each.name) for each in walk_packages(hexhub.cli.__path__, "hexhub.cli.")
    ]
    declared = {command for each in modules for command in getattr(each, "COMMANDS", ())}
    assert declared == set(root.commands.values())


def test_a_client_command_does_not_import_the_server() -> None:
    seen = "import sys; print('aiohttp' in sys.modules, 'hexhub.cli.security.rules' in sys.modules)"
    requested = "from hexhub.cli import hexhub; hexhub.commands['rules']; " + seen
    done = subprocess.run(
        [sys.executable, "-c", requested], capture_output=True, text=True, check=True
    )
    assert done.stdout.split() == ["False", "True"]


def test_the_root_help_imports_no_command() -> None:
    command = [sys.executable, "-X", "importtime", "-m", "hexhub", "--help"]
    imported = subprocess.run(command, capture_output=True, text=True, check=True).stderr
    subjects = set(re.findall(r"hexhub\.cli\.(\w+)", imported))
    assert "framework" in subjects
    assert subjects <= {"common", "framework", "remote"}
