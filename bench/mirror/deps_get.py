"""Benchmark the real `mix deps.get` and `rebar3 get-deps`: no mirror, nginx, and three hubs.

    python -m bench.mirror.deps_get [--delays-ms 100] [--rounds 3] [--only WORDS]

Every run installs a `sample_project` with an empty client cache, as in CI. The upstream is a signed
mock that delays each response by one round trip, and the first on a connection by two more, for TCP
and TLS. It has no bandwidth limit. Hubs serve `/repo` with the rule `advisory high`, and three nodes
run behind the generated HAProxy file. nginx verifies nothing. One caches for an hour, and so installs
the old versions after new releases. The other revalidates entries after two minutes, like the hub.
At least 130 s pass before the cached install, and between the new releases and their install.

For the rows "lock file uploaded", the hubs received a project's lock file before its first install.
The complete mirror is one node whose clock advanced by a day after the fill. Its upstream lists only
the projects' packages. The second table has its first installs, beside those of a warm nginx.

Needs nginx and haproxy. Prefers the current clients that `scripts/test.sh --gate` installs, in
PROGRAMS_DIR or .venv/programs, to those on PATH. It takes about 20 minutes.
"""

from __future__ import annotations

import argparse
import asyncio
import itertools
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from statistics import median
from urllib.request import Request, urlopen

from bench.mirror import complete, repeated_requests
from bench.mirror.cached_installs import cpu_us
from bench.mirror.installs import PAUSE_S, Deployment
from bench.mirror.sample_project import Project, upstream_files
from bench.support import nginx, phase_monitor, tables
from hexhub.clock import SYSTEM_CLOCK
from hexhub.formats.crypto import signing_key
from tests.end_to_end.support.mix import mix_home
from tests.support import generated_upstream
from tests.support.generated_upstream import GeneratedUpstream
from tests.support.shared_clock import SharedClock

COMMANDS = {"mix": "deps.get", "rebar3": "get-deps"}
INSTALLED = {"mix": "deps/{0}/mix.exs", "rebar3": "_build/default/lib/{0}/src/{0}.app.src"}
FIRST, CACHED, UPDATED = "first install", "cached", "new releases"
UPLOADED = "lock file uploaded"
REPLICATION_S = 0.3
"""A hub's background writes must not delay the next run."""
CLOCK_STEPS = (timedelta(days=1), *[timedelta(minutes=5)] * 3)
"""A hub revalidates one batch of due entries per step. The last leaves none of them fresh."""

HOURLY, COMPLETE = "nginx, 1 hour", "complete mirror"


@dataclass(frozen=True)
class Install:
    seconds: float
    upstream_requests: int
    hub_cpu_s: float


Times = dict[str, dict[str, list[Install]]]
"""The install of each round, by row and server."""


@dataclass(frozen=True)
class Server:
    label: str
    url: str
    public_key: str
    upstream: GeneratedUpstream
    sees_releases: bool = True
    hub: Deployment | None = None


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
        keys = f"repo_public_key => {key}, repo_root_keys => undefined"
        repository = f'#{{name => <<"hexpm">>, repo_url => {url}, {keys}}}'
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


def start_nginx(
    stack: ExitStack, folder: Path, upstream: GeneratedUpstream, entry_lifetime: str
) -> str:
    """Start a caching proxy, and return its URL."""
    locations = f"""proxy_http_version 1.1; proxy_set_header Connection ""; proxy_cache files;
      proxy_cache_revalidate on; location / {{ proxy_pass http://origin; proxy_cache_valid 1h; }}
      location /packages/ {{ proxy_pass http://origin; proxy_cache_valid {entry_lifetime}; }}"""
    http = f"""upstream origin {{ server {upstream.url.removeprefix("http://")}; keepalive 128; }}
      proxy_cache_path {folder}/cache keys_zone=files:8m inactive=1d use_temp_path=off;"""
    return stack.enter_context(nginx.serving(folder, locations, http)).url


def start_hub(
    stack: ExitStack, folder: Path, count: int, origin: Server, label: str, **settings: str
) -> Server:
    """Start a hub that mirrors `origin`."""
    folder.mkdir()
    (folder / "upstream.pem").write_text(origin.public_key)
    settings["UPSTREAM_PUBLIC_KEY_FILE"] = str(folder / "upstream.pem")
    hub = Deployment(folder, count, origin.upstream, {}, settings)
    key = repeated_requests.start(stack, hub).nodes[0].get("/repo/public_key").decode()
    return Server(label, f"{hub.url}/repo", key, origin.upstream, hub=hub)


def start_upstream(stack: ExitStack, files: Mapping[str, bytes], public_key: str) -> Server:
    """Start a mock upstream."""
    upstream = stack.enter_context(generated_upstream.serving_files(files, handshakes=True))
    return Server("no mirror", upstream.url, public_key, upstream)


def start_mirrors(stack: ExitStack, folder: Path, origin: Server) -> list[Server]:
    """Start the mirrors that begin with an empty cache."""
    hourly, fresh = (
        start_nginx(stack, folder / each, origin.upstream, each) for each in ("1h", "2m")
    )
    return [
        replace(origin, label=HOURLY, url=hourly, sees_releases=False),
        replace(origin, label="nginx, 2 minutes", url=fresh),
        start_hub(stack, folder / "1", 1, origin, "one node"),
        start_hub(stack, folder / "3", 3, origin, "three nodes"),
    ]


def start_complete_mirror(stack: ExitStack, folder: Path, origin: Server) -> Server:
    """Fill a mirror, and let a day pass. It then sends the revalidations that are due."""
    clock = SharedClock(folder / "clock")
    server = start_hub(stack, folder / "complete", 1, origin, COMPLETE, **clock.settings)
    assert server.hub
    (node,) = server.hub.nodes
    node.run("mirror", "complete", "on")
    if (status := complete.wait_until_complete(node))["failed"] > 1:  # Hex's own archive
        sys.exit(f"the mirror lacks files: {status['summary']}")
    for step in CLOCK_STEPS:
        as_of = SYSTEM_CLOCK.now() + clock.advance(step)
        complete.wait_until_complete(node, as_of=as_of - timedelta(minutes=1))
        phase_monitor.wait_until_idle(node, 1)
    return server


def upload_locks(hub: Deployment, projects: Sequence[Project]) -> None:
    """Store the projects' lock files, and wait until the hub has cached their releases."""
    node = hub.nodes[0]
    headers = {"Authorization": node.key(), "User-Agent": "bench", "Accept": "application/json"}
    node.run("org", "create", "acme", "--admin", "bench")
    for number, project in enumerate(projects):
        path, lock = f"/api/orgs/acme/projects/app{number}", project.sources()["mix.lock"].encode()
        urlopen(Request(f"{node.url}{path}/lock", lock, headers, method="PUT")).close()
        while not json.loads(node.get(path, headers))["ready_for_outage"]:
            time.sleep(1)


def label_of(client: str, locked: bool, delay_ms: int) -> str:
    """Return the name of a case in the tables."""
    return f"{client}, {'lock file' if locked else 'no lock file'}, {delay_ms} ms"


def measure(
    state: str,
    cases: Sequence[tuple[Project, int]],
    servers: Sequence[Server],
    due: dict[Project, float],
    pause_s: int,
    updates: Mapping[Project, Project] | None = None,
) -> Times:
    """Install each project through each server when it is `due`."""
    rows: Times = defaultdict(lambda: defaultdict(list))
    for project, delay_ms in cases:
        time.sleep(max(0, due.get(project, 0) - time.monotonic()))
        row = rows[f"{state}: {label_of(project.client, project.locked, delay_ms)}"]
        for server in random.sample(servers, len(servers)):
            server.upstream.configure(delay_s=delay_ms / 1000)
            server.upstream.disconnect()
            current = updates[project] if updates and server.sees_releases else project
            nodes = server.hub.nodes if server.hub else []
            requests, used_us = server.upstream.count_requests(), cpu_us(nodes)
            seconds = install(current, server)
            requests = server.upstream.count_requests() - requests
            row[server.label].append(Install(seconds, requests, (cpu_us(nodes) - used_us) / 1e6))
            print(f"{state}, {server.label}: {row[server.label][-1]}", file=sys.stderr)
            time.sleep(REPLICATION_S)
        due[project] = time.monotonic() + pause_s
    return rows


def show(times: Times, servers: Sequence[Server]) -> None:
    """Print the medians, and then the details of the complete mirror's first installs."""

    def seconds(installs: Sequence[Install]) -> float:
        return median(each.seconds for each in installs)

    rows = (
        (label, *(f"{seconds(row[each.label]):.1f}" for each in servers))
        for label, row in times.items()
    )
    tables.show(("seconds", *(each.label for each in servers)), rows)
    details = []
    for case in (each.removeprefix(FIRST) for each in times if each.startswith(FIRST)):
        first, cached = times[FIRST + case][COMPLETE], times[CACHED + case]
        details.append(
            (
                case.removeprefix(": "),
                f"{seconds(first) / seconds(cached[HOURLY]):.2f}",
                f"{median(each.upstream_requests for each in first):.0f}",
                *(
                    f"{median(one.hub_cpu_s for one in each):.2f}"
                    for each in (first, cached[COMPLETE])
                ),
            )
        )
    head = ("times a warm nginx", "upstream requests", "node's CPU seconds", "the same, repeated")
    tables.show(("first install from a complete mirror", *head), details)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--delays-ms", type=int, nargs="+", default=[100])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--pause-s", type=int, default=PAUSE_S)
    parser.add_argument("--only", default="", help='cases that contain this, such as "mix, lock"')
    options = parser.parse_args()
    select_clients()
    key = signing_key.generate()
    kinds = itertools.product(range(options.rounds), COMMANDS, (True, False), options.delays_ms)
    cases = [
        (Project(f"app{number}", client, key, locked=locked, complete=True), delay_ms)
        for number, (_, client, locked, delay_ms) in enumerate(kinds)
        if options.only in label_of(client, locked, delay_ms)
    ]
    if not cases:
        parser.error("no case matches --only")
    projects = [project for project, _ in cases]
    uploaded = {
        Project(f"up{number}", "mix", key, locked=True, complete=True): delay_ms
        for number, (project, delay_ms) in enumerate(cases)
        if project.client == "mix" and project.locked
    }
    warm_mix, warm_rebar3 = (
        Project(f"warm{client}", client, key, locked=True, complete=True) for client in COMMANDS
    )

    def files_of(current: Iterable[Project]) -> tuple[dict[str, bytes], dict[str, bytes]]:
        """The files of the large upstream, and of the complete mirror's."""
        listed = [warm_rebar3, *current, *uploaded]
        return upstream_files([warm_mix, *listed], key), upstream_files(listed, key, others=0)

    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-")))
        public_key, files = signing_key.public_key_pem(key).decode(), files_of(projects)
        origin, small = (start_upstream(stack, each, public_key) for each in files)
        filled = start_complete_mirror(stack, folder, small)
        servers = [origin, *start_mirrors(stack, folder, origin), filled]
        for project in (warm_mix, warm_rebar3):  # loads the clients into the page cache
            install(project, origin)
        for server in servers:
            asyncio.run(repeated_requests.download(server.url, warm_rebar3))
        due: dict[Project, float] = {}
        times = measure(FIRST, cases, servers, due, options.pause_s)
        for hub in filter(None, (each.hub for each in servers)):
            upload_locks(hub, list(uploaded))
        times |= measure(UPLOADED, list(uploaded.items()), servers, due, options.pause_s)
        times |= measure(CACHED, cases, servers, due, options.pause_s)
        updates = {project: project.updated() for project in projects}
        for server, old, new in zip(
            (origin, small), files, files_of(updates.values()), strict=True
        ):
            server.upstream.add_files(dict(new.items() - old.items()))
        time.sleep(options.pause_s)
        times |= measure(UPDATED, cases, servers, due, options.pause_s, updates)
    show(times, servers)


if __name__ == "__main__":
    main()
