"""Fetch from hex.pm through a temporary hub, with the newest Hex and rebar3, on both routes.

Requires Elixir, Erlang/OTP 25 or later, and curl. The clients are installed in a temporary home.
The hub receives HEXHUB_UPSTREAM_VERIFY, HEXHUB_UPSTREAM_CA_FILE and HTTPS_PROXY, if they are set.
The exit code is 0 only if all four fetches passed.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from textwrap import indent
from typing import Any

from hexhub import __version__
from hexhub.snippets import Target, render
from scripts.temporary_hub import StepFailed, TemporaryHub, reserve_port, start_hub, start_process

PACKAGE = "telemetry"
"""An Erlang package without dependencies, which both clients can fetch."""
ROUTES = {"transparent": "", "/repo": "/repo"}
CLIENTS = {"mix": ("mix deps.get", "mix.lock"), "rebar3": ("rebar3 get-deps", "rebar.lock")}
STEP_TIMEOUT_S = 300
MIX_PROJECT = f"""\
defmodule Check.MixProject do
  use Mix.Project
  def project, do: [app: :check, version: "1.0.0", deps: [{{:{PACKAGE}, ">= 0.0.0"}}]]
end
"""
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
        """Run shell commands in the new directory `name`, with a new home. Raises StepFailed."""
        project, home, log = (self.folder / f"{name}{end}" for end in ("", "-home", ".log"))
        project.mkdir()
        home.mkdir()
        for file, text in files.items():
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


def fetch(machine: Machine, hub: TemporaryHub, client: str, prefix: str, pem: str | None) -> str:
    """Follow the manual's setup for a route, fetch the package, and return the lock file."""
    command, lock = CLIENTS[client]
    target = Target(hub.url, "hexpm")
    files = {"mix.exs": MIX_PROJECT, "rebar.config": f"{{deps, [{PACKAGE}]}}.\n"}
    if prefix:
        script = f"{render('profile-machine', target)} &&\n{command}"
    elif client == "mix":
        script = f"{render('mirror', target)}\n{command}"
        if pem is not None:
            files["upstream.pem"] = pem
            script = f"mix hex.repo set hexpm --public-key upstream.pem\n{script}"
    else:
        script = render("mirror-rebar3", target)
        if pem is not None:
            entry = f'#{{name => <<"hexpm">>, repo_public_key => <<"{pem}">>}}'
            files["rebar.config"] += f"{{hex, [{{repos, [{entry}]}}]}}.\n"
    name = f"{client}-{'repo' if prefix else 'transparent'}"
    machine.run(name, script, files)
    try:
        return (machine.folder / name / lock).read_text("utf-8")
    except FileNotFoundError:
        raise StepFailed(f"{command} wrote no {lock}") from None


def verify_origin(
    hub: TemporaryHub, records: Sequence[Mapping[str, Any]], prefix: str, lock: str
) -> str:
    """Return the tarball's path, if the log and the lock file show that the hub supplied it."""
    served = [each.get("path", "") for each in records if each.get("status") == 200]
    tarballs = [each for each in served if re.match(f"{prefix}/tarballs/{PACKAGE}-", each)]
    if f"{prefix}/packages/{PACKAGE}" not in served or not tarballs:
        raise StepFailed(f"the client bypassed this route: the hub served only {served}")
    body = hub.download(tarballs[0])
    if body is None or hashlib.sha256(body).hexdigest() not in lock.lower():
        raise StepFailed(f"the lock file lacks the checksum of the hub's {tarballs[0]}")
    return str(tarballs[0])


def describe_failure(error: StepFailed, records: Sequence[Mapping[str, Any]]) -> str:
    """Add the hub's warnings and refused requests, because clients rarely print the cause."""
    lines = [
        f"hub: {json.dumps(each)}"
        for each in records
        if each.get("level") != "info" or str(each.get("status")).startswith(("4", "5"))
    ]
    return "\n".join([str(error), *lines[:10]])


def run_checks(
    machine: Machine, hub: TemporaryHub, pem: str | None, results: dict[tuple[str, str], str]
) -> None:
    """Update each of `results`. Raises StepFailed if the remaining checks cannot run."""
    start = len(hub.read_log())
    try:
        print(install_clients(machine, hub), flush=True)
    except StepFailed as error:
        reason = describe_failure(error, hub.read_log()[start:])
        raise StepFailed(f"the clients were not installed: {reason}") from None
    for client, route in results:
        start = len(hub.read_log())
        try:
            lock = fetch(machine, hub, client, ROUTES[route], pem)
            path = verify_origin(hub, hub.read_log()[start:], ROUTES[route], lock)
            results[client, route] = f"passed: the hub served {path}"
        except StepFailed as error:
            results[client, route] = "FAILED"
            reason = describe_failure(error, hub.read_log()[start:])
            print(f"\n{client}, {route}: {reason}", flush=True)


def main() -> int:
    """Run the checks, and print a result for each client and route."""
    parser = argparse.ArgumentParser(prog="check_upstream.sh", description=__doc__)
    parser.add_argument("--upstream", metavar="URL", help="an upstream other than hex.pm")
    parser.add_argument("--public-key", metavar="FILE", type=Path, help="its public key (PEM)")
    options = parser.parse_args()
    settings = {}
    if options.upstream is not None or options.public_key is not None:
        if not options.upstream or not options.public_key:
            parser.error("specify both --upstream and --public-key")
        settings["HEXHUB_UPSTREAM_URL"] = options.upstream
        settings["HEXHUB_UPSTREAM_PUBLIC_KEY_FILE"] = str(options.public_key.resolve())
    for number in (signal.SIGTERM, signal.SIGHUP):  # stop the hub, as after Ctrl-C
        signal.signal(number, signal.default_int_handler)
    verify = os.environ.get("HEXHUB_UPSTREAM_VERIFY") or "signature"
    upstream = options.upstream or "hex.pm"
    print(f"HexHub {__version__}, mirroring {upstream} (verification: {verify})", flush=True)
    results = {(client, route): "NOT RUN" for client in CLIENTS for route in ROUTES}
    try:
        path = find_programs()
        with (
            tempfile.TemporaryDirectory(prefix="hexhub-check-") as folder,
            start_hub(Path(folder, "hub"), settings) as hub,
            reserve_port() as closed_port,
        ):
            pem = options.public_key and options.public_key.read_text("utf-8")
            run_checks(Machine(Path(folder), path, closed_port), hub, pem, results)
    except (StepFailed, OSError, KeyboardInterrupt) as error:
        print(f"error: {str(error) or 'interrupted'}", file=sys.stderr)
    print()
    for (client, route), result in results.items():
        print(f"{client:8}{route:13}{result}")
    return 0 if all(each.startswith("passed") for each in results.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
