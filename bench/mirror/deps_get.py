"""Benchmark the real `mix deps.get` and `rebar3 get-deps`: no mirror, nginx, one node and three.

    python -m bench.mirror.deps_get [--delays-ms 100] [--rounds 3]

Every run installs a `sample_project` with an empty client cache, as in CI. The upstream is a signed
mock that delays each response by one round trip, and the first on a connection by two more, for TCP
and TLS. It has no bandwidth limit. Hubs serve `/repo` with the rule `advisory high`, and three nodes
run behind the generated HAProxy file. nginx verifies nothing. One caches for an hour, and so installs
the old versions after new releases. The other revalidates entries after two minutes, like the hub.
At least 130 s pass before the cached install, and between the new releases and their install.

Needs nginx and haproxy. Prefers the current clients that `scripts/test.sh --gate` installs, in
PROGRAMS_DIR or .venv/programs, to those on PATH. It takes about 20 minutes.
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
FIRST, CACHED, UPDATED = "first install", "cached", "new releases"
REPLICATION_S = 0.3
"""A hub's background writes must not delay the next run."""


@dataclass(frozen=True)
class Server:
    label: str
    url: str
    public_key: str
    upstream: MockUpstream
    sees_releases: bool = True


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


def start_nginx(stack: ExitStack, folder: Path, upstream: MockUpstream, entry_lifetime: str) -> str:
    """Start a caching proxy, and return its URL."""
    locations = f"""proxy_http_version 1.1; proxy_set_header Connection ""; proxy_cache files;
      proxy_cache_revalidate on; location / {{ proxy_pass http://origin; proxy_cache_valid 1h; }}
      location /packages/ {{ proxy_pass http://origin; proxy_cache_valid {entry_lifetime}; }}"""
    http = f"""upstream origin {{ server {upstream.url.removeprefix("http://")}; keepalive 128; }}
      proxy_cache_path {folder}/cache keys_zone=files:8m inactive=1d use_temp_path=off;"""
    return stack.enter_context(nginx.serving(folder, locations, http)).url


def start_servers(stack: ExitStack, files: Mapping[str, bytes], public_key: str) -> list[Server]:
    """Start the upstream, which is the first server, and its mirrors."""
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
    upstream = stack.enter_context(mock_upstream.serving(files, 0, handshakes=True))
    hourly, fresh = (start_nginx(stack, folder / each, upstream, each) for each in ("1h", "2m"))
    servers = [
        Server("no mirror", upstream.url, public_key, upstream),
        Server("nginx, 1 hour", hourly, public_key, upstream, sees_releases=False),
        Server("nginx, 2 minutes", fresh, public_key, upstream),
    ]
    (folder / "upstream.pem").write_text(public_key)
    settings = {"UPSTREAM_PUBLIC_KEY_FILE": str(folder / "upstream.pem")}
    for count, label in ((1, "one node"), (3, "three nodes")):
        hub = Deployment(folder / str(count), count, upstream, files, settings)
        key = repeated_requests.start(stack, hub).nodes[0].get("/repo/public_key").decode()
        servers.append(Server(label, f"{hub.url}/repo", key, upstream))
    return servers


def measure(
    state: str,
    cases: Sequence[tuple[Project, int]],
    servers: Sequence[Server],
    due: dict[Project, float],
    pause_s: int,
    updates: Mapping[Project, Project] | None = None,
) -> list[tuple[str, ...]]:
    """Install each project through each server when it is `due`, and return the table's rows."""
    rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    for project, delay_ms in cases:
        time.sleep(max(0, due.get(project, 0) - time.monotonic()))
        lock = "lock file" if project.locked else "no lock file"
        row = rows[f"{state}: {project.client}, {lock}, {delay_ms} ms"]
        for server in random.sample(servers, len(servers)):
            server.upstream.delay_s.value = delay_ms / 1000
            server.upstream.disconnect()
            current = updates[project] if updates and server.sees_releases else project
            row[server.label].append(install(current, server))
            time.sleep(REPLICATION_S)
        due[project] = time.monotonic() + pause_s
    return [
        (label, *(f"{median(row[each.label]):.1f}" for each in servers))
        for label, row in rows.items()
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--delays-ms", type=int, nargs="+", default=[100])
    parser.add_argument("--rounds", type=int, default=3)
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
        due: dict[Project, float] = {}
        rows = measure(FIRST, cases, servers, due, options.pause_s)
        rows += measure(CACHED, cases, servers, due, options.pause_s)
        updates = {project: project.updated() for project, _ in cases}
        later = upstream_files([*warm_ups, *updates.values()], key)
        servers[0].upstream.publish(dict(later.items() - files.items()))
        time.sleep(options.pause_s)
        rows += measure(UPDATED, cases, servers, due, options.pause_s, updates)
    tables.show(("seconds", *(each.label for each in servers)), rows)


if __name__ == "__main__":
    main()
