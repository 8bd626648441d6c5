"""Benchmark the real `mix deps.get` and `rebar3 get-deps`: no mirror, nginx, one node and three.

    python -m bench.mirror.deps_get [--delays-ms 30 100] [--rounds 1]

Every run installs a `sample_project` with an empty client cache, as in CI. The upstream is a signed
mock that delays each response by one round trip, and the first on a connection by two more, for TCP
and TLS. It has no bandwidth limit. Hubs serve `/repo` with the rule `advisory high`, and three nodes
run behind the generated HAProxy file. nginx caches for an hour, and verifies nothing. "Cached" is
each file's second request, at least 130 s after its first.

Needs nginx and haproxy. Prefers the current clients that `scripts/test.sh --gate` installs, in
PROGRAMS_DIR or .venv/programs, to those on PATH. A round takes about five minutes.
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from bench.mirror import repeated_requests
from bench.mirror.installs import PAUSE_S, Deployment
from bench.mirror.sample_project import Project, upstream_files
from bench.support import mock_upstream, nginx, tables
from bench.support.mock_upstream import MockUpstream
from hexhub.formats.crypto import signing_key
from tests.end_to_end.mix import mix_home

COMMANDS = {"mix": "deps.get", "rebar3": "get-deps"}
INSTALLED = {"mix": "deps/{0}/mix.exs", "rebar3": "_build/default/lib/{0}/src/{0}.app.src"}
REPLICATION_S = 0.3
"""A hub's background writes must not delay the next run."""


@dataclass(frozen=True)
class Server:
    label: str
    url: str
    public_key: str
    upstream: MockUpstream


def select_clients() -> None:
    """Put the current clients first on PATH. Exit if a program is missing."""
    programs = Path(os.environ.get("PROGRAMS_DIR") or Path(sys.prefix, "programs")).absolute()
    folders = (programs / "mix-current/bin", programs / "rebar3-current/bin", os.environ["PATH"])
    os.environ["PATH"] = os.pathsep.join(map(str, folders))
    if (programs / "mix-current").exists():
        os.environ["MIX_HOME"] = str(programs / "mix-current")
    if missing := [each for each in (*COMMANDS, "nginx", "haproxy") if not shutil.which(each)]:
        sys.exit(f"not installed: {', '.join(missing)}")


def install(project: Project, server: Server) -> float:
    """Run the client, verify the installed versions, and return its seconds."""
    client, sources = project.client, project.sources()
    url, key = f'<<"{server.url}">>', f'<<"{server.public_key}">>'
    environment = {
        "PATH": os.environ["PATH"],
        "MIX_HOME": mix_home(),
        "LANG": "C.UTF-8",
        "HEX_API_URL": f"{server.upstream.url}/api",
        "HEX_BUILDS_URL": server.upstream.url,
        "ERL_FLAGS": "+sbwt none +sbwtdcpu none +sbwtdio none",  # spinning would delay the servers
    }
    if client == "mix":
        repository = f'#{{<<"hexpm">> => #{{url => {url}, public_key => {key}}}}}'
        sources["home/.hex/hex.config"] = f"{{'$repos',{repository}}}.\n"
    else:
        repository = f'#{{name => <<"hexpm">>, repo_url => {url}, repo_public_key => {key}}}'
        sources["rebar.config"] += f"{{hex, [{{repos, replace, [{repository}]}}]}}.\n"
        environment["HEX_CDN"] = server.url
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as folder:
        for path, text in sources.items():
            Path(folder, path).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, path).write_text(text)
        began = time.monotonic()
        done = subprocess.run(
            [client, COMMANDS[client]],
            cwd=folder,
            env=environment | {"HOME": f"{folder}/home"},
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        seconds = time.monotonic() - began
        if done.returncode or not all(
            f'"{pin.version}"' in Path(folder, INSTALLED[client].format(name)).read_text()
            for name, pin in project.pins.items()
        ):
            sys.exit(f"{client} failed with {server.label}:\n{done.stdout}{done.stderr}")
    return seconds


def start_servers(stack: ExitStack, files: Mapping[str, bytes], public_key: str) -> list[Server]:
    """Start the upstream, which is the first server, and its mirrors."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
    upstream = stack.enter_context(mock_upstream.serving(files, 0, handshakes=True))
    location = """location / { proxy_pass http://origin; proxy_http_version 1.1;
      proxy_set_header Connection ""; proxy_cache files; proxy_cache_valid 1h; }"""
    http = f"""upstream origin {{ server {upstream.url.removeprefix("http://")}; keepalive 128; }}
      proxy_cache_path {folder}/cache keys_zone=files:8m inactive=1d use_temp_path=off;"""
    proxy = stack.enter_context(nginx.serving(folder / "nginx", location, http))
    servers = [
        Server("no mirror", upstream.url, public_key, upstream),
        Server("nginx", proxy.url, public_key, upstream),
    ]
    (folder / "upstream.pem").write_text(public_key)
    settings = {"UPSTREAM_PUBLIC_KEY_FILE": str(folder / "upstream.pem")}
    for count, label in ((1, "one node"), (3, "three nodes")):
        hub = Deployment(folder / str(count), count, upstream, files, settings)
        key = repeated_requests.start(stack, hub).nodes[0].get("/repo/public_key").decode()
        servers.append(Server(label, f"{hub.url}/repo", key, upstream))
    return servers


def measure(cases: Sequence[tuple[Project, int]], servers: Sequence[Server], pause_s: int) -> None:
    """Install each project at its delay, first uncached and then cached, and print the table."""
    direct, *mirrors = servers
    states = {
        state: {f"{state}: {each.label}": each for each in mirrors}
        for state in ("cached", "uncached")
    }
    rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    due: dict[Project, float] = {}
    for columns in (states["uncached"], states["cached"] | {direct.label: direct}):
        for project, delay_ms in cases:
            time.sleep(max(0, due.get(project, 0) - time.monotonic()))
            row = rows[
                f"{project.client}, {'' if project.locked else 'no '}lock file, {delay_ms} ms"
            ]
            direct.upstream.delay_s.value = delay_ms / 1000
            for column in random.sample(list(columns), len(columns)):
                direct.upstream.disconnect()
                row[column].append(install(project, columns[column]))
                time.sleep(REPLICATION_S)
            due[project] = time.monotonic() + pause_s
    head = (direct.label, *states["cached"], *states["uncached"])
    cells = ((label, *(f"{median(row[each]):.1f}" for each in head)) for label, row in rows.items())
    tables.show(("seconds", *head), cells)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--delays-ms", type=int, nargs="+", default=[30, 100])
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--pause-s", type=int, default=PAUSE_S)
    options = parser.parse_args()
    select_clients()
    key = signing_key.generate()
    kinds = itertools.product(range(options.rounds), COMMANDS, (True, False), options.delays_ms)
    cases = [
        (Project(f"app{number}", client, key, locked=locked), delay_ms)
        for number, (_, client, locked, delay_ms) in enumerate(kinds)
    ]
    warm_ups = [Project(f"warm{client}", client, key, locked=True) for client in COMMANDS]
    files = upstream_files([*warm_ups, *(project for project, _ in cases)], key)
    with ExitStack() as stack:
        servers = start_servers(stack, files, signing_key.public_key_pem(key).decode())
        for project in warm_ups:  # loads the clients into the page cache
            install(project, servers[0])
        for server in servers:
            asyncio.run(repeated_requests.download(server.url, warm_ups[-1]))
        measure(cases, servers, options.pause_s)


if __name__ == "__main__":
    main()
