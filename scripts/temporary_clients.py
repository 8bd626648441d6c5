"""Installs and runs mix and rebar3 in a temporary directory, for check_upstream.py."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from textwrap import indent

from hexhub.snippets import Target, render
from scripts.temporary_hub import StepFailed, TemporaryHub, start_process

STEP_TIMEOUT_S = 300
PRINT_DIRECTORIES = (
    'IO.puts(Path.expand("../../bin", :code.lib_dir(:elixir))); IO.puts("#{:code.root_dir()}/bin")'
)
PRINT_VERSIONS = """\
elixir --version
elixir -e 'Mix.start(); Mix.Local.append_archives(); IO.puts("Hex #{Hex.version()}")'
rebar3 version | grep "^rebar "
"""


@dataclass(frozen=True)
class Machine:
    """Runs clients with only the programs in `path` and those installed in `folder`."""

    folder: Path
    path: str
    closed_port: int

    def run(self, name: str, script: str, files: Mapping[str, str]) -> str:
        """Run shell commands in the directory `name`, which has its own home. Raises StepFailed."""
        project, home, log = (self.folder / f"{name}{end}" for end in ("", "-home", ".log"))
        project.mkdir(exist_ok=True)
        home.mkdir(exist_ok=True)
        for file, text in files.items():
            (project / file).parent.mkdir(parents=True, exist_ok=True)
            (project / file).write_text(text, "utf-8")
        environment = {
            "PATH": f"{self.folder / 'bin'}:{self.path}",
            "HOME": str(home),
            "TMPDIR": str(home),
            "MIX_HOME": str(self.folder / "mix"),
            "LANG": "C.UTF-8",
            "TERM": "dumb",
            # The hub uses HTTP, so this stops only a request that bypasses it.
            **dict.fromkeys(("https_proxy", "HTTPS_PROXY"), f"http://127.0.0.1:{self.closed_port}"),
            "no_proxy": "127.0.0.1",
        }
        with start_process(["sh", "-ec", script], environment, log, project) as process:
            try:
                problem = f"exited with {code}" if (code := process.wait(STEP_TIMEOUT_S)) else ""
            except subprocess.TimeoutExpired:
                problem = f"timed out after {STEP_TIMEOUT_S} s"
        output = log.read_text("utf-8", "replace").strip()
        if problem:
            raise StepFailed(f"these commands {problem}:\n{indent(script, '$ ')}\n{output}")
        return output


def find_programs() -> str:
    """Return a PATH that bypasses version managers, whose shims select the user's MIX_HOME."""
    for program in ("elixir", "curl"):
        if shutil.which(program) is None:
            raise StepFailed(f"{program} was not found in PATH. Install it, and run this again.")
    command = ["elixir", "-e", PRINT_DIRECTORIES]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise StepFailed(f"elixir does not start:\n{done.stdout}{done.stderr}")
    return os.pathsep.join([*done.stdout.splitlines()[-2:], os.environ["PATH"]])


def install_clients(machine: Machine, hub: TemporaryHub) -> str:
    """Install the upstream's newest builds for this Elixir, and return the versions."""
    machine.run("install", render("mirror-builds", Target(hub.url, "hexpm")), {})
    rebar3 = next((machine.folder / "mix").rglob("rebar3"), None)
    if rebar3 is None:
        raise StepFailed("mix local.rebar installed no rebar3")
    (machine.folder / "bin").mkdir()
    (machine.folder / "bin/rebar3").symlink_to(rebar3)
    return machine.run("versions", PRINT_VERSIONS, {}).replace("\n\n", "\n")
