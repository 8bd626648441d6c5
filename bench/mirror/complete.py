"""Benchmark a complete mirror of hex.pm's size on one node: its fill, idle cost, pages and restart.

    python -m bench.mirror.complete [--packages 25000] [--idle-s 180] [--dir DIR] [--only PHASE ...]

The upstream is a signed mock without a delay. It has about ten releases per package, 150 packages
with an advisory, and about 10 KB per tarball. The node has default settings. `--dir` retains its data, and a later run
with that directory skips the fill. Progress and the node's process ID go to standard error.

The full size needs 4 GB of disk space. Exits with 1 if a target is missed.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import re
import sys
import tempfile
import time
import urllib.request
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from bench.support import nodes, phase_monitor, tables
from bench.support.nodes import BenchNode
from bench.support.phase_monitor import Phase, wait_until_idle
from hexhub.clock import SYSTEM_CLOCK
from hexhub.mirror.registry.list_poller import SHARED_FOR
from hexhub.runtime.local import control_socket
from tests.support import generated_upstream, listed_files
from tests.support.generated_upstream import GeneratedUpstream

PHASES = ("idle", "pages", "releases", "list", "restart", "requests")
PAGES = (
    *("/", "/packages", "/admin", "/admin/upstream", "/admin/cached-packages"),
    *("/admin/repositories", "/admin/storage", "/metrics"),
)
COMMANDS = ("status", "mirror stats")
USER, PASSWORD = "bench", "correct horse battery"
SETTINGS = {
    "HEXHUB_HOST": "127.0.0.1",
    "HEXHUB_ADMIN_USER": USER,
    "HEXHUB_ADMIN_EMAIL": "bench@example.org",
    "HEXHUB_ADMIN_PASSWORD": PASSWORD,
}
BASELINE_PACKAGES = 2000
NEW_RELEASES = 20
POLLS = ("names", "versions")
STARTUP_CHECKS_S = 70
"""The integrity checks begin a minute after a start. They are not part of the idle cost."""
WALKS_START_S = 90
STUCK_S = 300
FILL_SAMPLE_S = 0.05
"""The usual probes would add a tenth to the CPU time of the fill."""


def read_status(node: BenchNode) -> dict[str, Any]:
    """Return the state of a node's complete mirror."""
    folder = Path(node.environment["DATA_DIR"])
    code, status = control_socket.request(folder, "GET", "/mirror/complete", timeout_s=STUCK_S)
    if code != 200:
        sys.exit(f"failed to read the mirror's state: {code} {status}")
    return dict(status)


def wait_until_complete(
    node: BenchNode, files: int = 0, as_of: datetime | None = None
) -> dict[str, Any]:
    """Wait until at least `files` are listed, and none is pending. Exit if the fill is stuck."""
    stored, advanced, printed = 0, time.monotonic(), time.monotonic()
    while True:
        status, now = read_status(node), time.monotonic()
        is_complete = status["state"] == "complete" and status["files"] >= files
        if is_complete and (not as_of or datetime.fromisoformat(status["complete_at"]) >= as_of):
            return status
        if status["stored"] != stored:
            stored, advanced = status["stored"], now
        if now - advanced > STUCK_S:
            sys.exit(f"the fill is stuck: {status['summary']}")
        if now - printed > 30:
            printed = now
            print(status["summary"], file=sys.stderr)
        time.sleep(0.25)


def sign_in(node: BenchNode) -> Callable[[str], str]:
    """Return a function that opens a page as the administrator."""
    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
    browser.addheaders = [("User-Agent", "bench"), ("Accept", "text/html")]

    def open_page(path: str) -> str:
        with browser.open(node.url + path, timeout=STUCK_S) as response:
            if response.url != node.url + path:
                sys.exit(f"{path} redirects to {response.url}")
            return str(response.read().decode())

    token = re.findall(r'name="csrf" value="([^"]+)"', open_page("/login"))[0]
    form = {"username": USER, "password": PASSWORD, "csrf": token, "return": "/admin/users"}
    browser.open(f"{node.url}/login", urlencode(form).encode(), timeout=STUCK_S).close()
    return open_page


class Run:
    """The phases of one run, and their results."""

    def __init__(self, stack: ExitStack, folder: Path, upstream: GeneratedUpstream) -> None:
        self._folder, self._upstream = folder, upstream
        self._running = stack.enter_context(ExitStack())
        self._node = self._start()
        self.figures: list[tuple[str, str, str, str]] = []
        self.phases: dict[str, Phase] = {}
        self.pages: dict[str, dict[str, float]] = defaultdict(dict)

    def _start(self) -> BenchNode:
        started = nodes.node(self._folder, **SETTINGS, **self._upstream.settings)
        node = self._running.enter_context(started)
        node.wait_for("/health/ready")
        return node

    @contextmanager
    def _phase(self, name: str, sample_s: float = phase_monitor.SAMPLE_S) -> Iterator[Phase]:
        print(f"{name} (process {self._node.process.pid})", file=sys.stderr)
        with phase_monitor.monitoring(self._node, sample_s) as self.phases[name]:
            yield self.phases[name]
        print(f"  {self.phases[name]}", file=sys.stderr)

    def _record(self, label: str, value: float, target: float | None, digits: int = 1) -> None:
        result = "" if target is None else "ok" if value <= target else "missed"
        self.figures.append((label, f"{value:,.{digits}f}", f"{target or ''}", result))

    def _wait_until_complete(self, as_of: datetime | None = None) -> int:
        stats = self._upstream.stats()
        status = wait_until_complete(self._node, stats["files"] + stats["installers"], as_of)
        if status["stored"] != status["files"]:
            sys.exit(f"the mirror lacks files: {status['summary']}")
        return int(status["files"])

    def fill(self) -> None:
        """Fill an empty node. A retained one only catches up."""
        if read_status(self._node)["state"] != "off":
            with self._phase("start with retained data"):
                self._wait_until_complete()
            return
        upstream = self._upstream
        baseline = listed_files.check(upstream.url, upstream.public_key, sample=BASELINE_PACKAGES)
        if baseline.faults:
            sys.exit(f"the upstream lacks files: {baseline.faults[0]}")
        wait_until_idle(self._node, 1)
        with self._phase("fill", FILL_SAMPLE_S) as phase:
            self._node.run("mirror", "complete", "on")
            files = self._wait_until_complete()
            wait_until_idle(self._node, 1)
        own_s, baseline_s = phase.cpu_s / files, baseline.cpu_s / baseline.files
        self._record("fill: files", files, None, 0)
        self._record("fill: CPU µs per file", own_s * 1e6, None, 0)
        self._record("verifying client: CPU µs per file", baseline_s * 1e6, None, 0)
        self._record("fill: CPU time per file, times the client's", own_s / baseline_s, 3)

    def idle(self, seconds: float) -> None:
        """Measure the node without any client."""

        def count_requests() -> int:
            requests = self._upstream.stats()["requests"]
            return sum(count for kind, count in requests.items() if kind not in POLLS)

        with self._phase("settling"):
            time.sleep(max(0, self._node.started + STARTUP_CHECKS_S - time.monotonic()))
            wait_until_idle(self._node, 3)
        before = count_requests()
        with self._phase("idle") as phase:
            time.sleep(seconds)
        per_minute = (count_requests() - before) * 60 / phase.seconds
        self._record("idle: heap, MB", phase.heap / 1e6, 200, 0)
        self._record("idle: CPU, % of a core", 100 * phase.cpu_s / phase.seconds, 1.5, 2)
        self._record("idle: upstream requests per minute, beyond the polls", per_minute, 5)

    def request_pages(self, label: str) -> None:
        """Request each page once. Its time includes any background work that it starts."""
        node, open_page = self._node, sign_in(self._node)
        with self._phase(f"pages, {label}"):
            requests = {path: partial(open_page, path) for path in PAGES}
            requests |= {each: partial(node.run, *each.split()) for each in COMMANDS}
            wait_until_idle(node, 0.5)
            for name, request in requests.items():
                before = phase_monitor.cpu_s(node)
                request()
                wait_until_idle(node, 0.25)
                self.pages[name][label] = phase_monitor.cpu_s(node) - before

    def publish(self) -> None:
        """Publish just after a poll, which is the worst case. Every fourth adds a new package."""
        upstream = self._upstream
        stats = upstream.stats()
        while upstream.stats()["requests"].get("versions") == stats["requests"].get("versions"):
            time.sleep(0.1)
        with self._phase("new releases") as phase:
            count = stats["packages"]
            for at, number in enumerate(random.sample(range(count), NEW_RELEASES)):
                needs = [f"lib{count + at // 4}"] if at % 4 == 0 else []
                for name in needs:
                    upstream.publish(name)
                upstream.publish(f"lib{number}", needs)
            self._wait_until_complete()
        self._record(f"seconds until {NEW_RELEASES} new releases are cached", phase.seconds, 60)

    def list_files(self) -> None:
        """List the whole cache. No client has requested a file."""
        with self._phase("mirror list"):
            self._node.run("mirror", "list")
            self._node.run("mirror", "list", "--unrequested")

    def restart(self) -> None:
        """The CPU time includes the start of the process, but stalls count only once it is ready."""
        self._running.close()
        as_of = SYSTEM_CLOCK.now() - SHARED_FOR
        self._node = self._start()
        with self._phase("restart") as phase:
            self._wait_until_complete(as_of)
            wait_until_idle(self._node, 3)
        phase.cpu_s = phase_monitor.cpu_s(self._node)
        self._record("restart: CPU seconds until complete and idle", phase.cpu_s, 10)

    def request_every_file(self) -> None:
        """Every package is then in use, so read-ahead walks from each."""
        node, upstream = self._node, self._upstream
        routes = {"/repo": node.get("/repo/public_key").decode(), "": upstream.public_key}
        with self._phase("requests") as phase:
            for prefix, key in routes.items():
                if faults := listed_files.check(node.url + prefix, key).faults:
                    sys.exit(f"the mirror lacks files: {faults[0]}")
            time.sleep(WALKS_START_S)
            wait_until_idle(node, 3)
        self._record("every file requested: peak heap, MB", phase.heap / 1e6, 300, 0)

    def show(self) -> None:
        """Print the tables."""
        if self.pages:
            slowest = max(max(each.values()) for each in self.pages.values())
            self._record("slowest page or command: CPU seconds", slowest, 0.3, 2)
        stall_s = max(each.stall_s for each in self.phases.values())
        self._record("longest stall of the event loop, seconds", stall_s, 0.1, 3)
        tables.show(("measurement", "value"), (each[:2] for each in self.figures))
        head = ("phase", "seconds", "CPU seconds", "peak heap, MB", "stall, ms", "stall, CPU ms")
        tables.show(head, ((name, *_cells(each)) for name, each in self.phases.items()))
        if self.pages:
            rows = (
                (f"`{name}`", *(f"{seconds * 1000:,.0f}" for seconds in each.values()))
                for name, each in self.pages.items()
            )
            tables.show(("CPU ms", *self.pages[PAGES[0]]), rows)


def _cells(phase: Phase) -> Sequence[str]:
    whole = (phase.heap / 1e6, phase.stall_s * 1000, phase.stall_cpu_s * 1000)
    return (f"{phase.seconds:.1f}", f"{phase.cpu_s:.1f}", *(f"{each:,.0f}" for each in whole))


def run_phases(run: Run, selected: Sequence[str], idle_s: float) -> None:
    """The pages are requested again after each event that empties their caches."""
    run.fill()
    if "idle" in selected:
        run.idle(idle_s)
    if "pages" in selected:
        run.request_pages("first request")
    if "releases" in selected:
        run.publish()
        if "pages" in selected:
            run.request_pages("after new releases")
    if "list" in selected:
        run.list_files()
    if "restart" in selected:
        run.restart()
        if "pages" in selected:
            run.request_pages("after a restart")
    if "requests" in selected:
        run.request_every_file()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--packages", type=int, default=25_000, help="ignored for a retained fill")
    parser.add_argument("--idle-s", type=float, default=180)
    parser.add_argument("--dir", type=Path, help="retain the data there, or reuse it")
    parser.add_argument(
        "--only", nargs="*", choices=PHASES, default=PHASES, help="the phases after the fill"
    )
    options = parser.parse_args()
    if options.packages < NEW_RELEASES:
        parser.error(f"--packages must be at least {NEW_RELEASES}")
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # a deployed node does not compile at a restart
    with ExitStack() as stack:
        temporary = stack.enter_context(tempfile.TemporaryDirectory(prefix="hexhub-bench-"))
        folder = (options.dir or Path(temporary)).absolute()
        folder.mkdir(parents=True, exist_ok=True)
        if not (size := folder / "packages.json").exists():
            size.write_text(json.dumps(options.packages))
        # The node verifies the key chain, and the baseline's client the RSA signature.
        packages = json.loads(size.read_text())
        mock = generated_upstream.serving(folder / "upstream", packages, has_rsa=True)
        run = Run(stack, folder / "data", stack.enter_context(mock))
        run_phases(run, options.only, options.idle_s)
    run.show()
    if missed := [label for label, *_, result in run.figures if result == "missed"]:
        sys.exit(f"missed: {'; '.join(missed)}")


if __name__ == "__main__":
    main()
