"""CPU time and the longest event loop stall of operations on an aged hub, at two sizes.

    python -m bench.scale.growth [--only WORDS ...] [--rounds N] [--dir DIR] [--list]

At ten times the size, constant work may cost twice as much, and linear work twelve times. No stall
may exceed 100 ms. The exit code is 1 if a row fails or exceeds a limit. CPU time is that of the
node's main process; the sandboxes and the command line are not counted. One run can vary by more
than the margin of these limits, so a cell is the median CPU time and the longest stall of all rounds.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from bench.scale.growth_rows import BACKLOG, COPIES, RECHECK_S, SUBJECTS, Client, Row
from bench.support import nodes
from bench.support.meter import Cost, Meter
from hexhub import config, schema as s
from hexhub.node import app
from tests.ports import free_port, use_part
from tests.support import aged_hub as aged

SIZES = {"small": aged.SMALL, "large": aged.LARGE}
STALL_MAX_S = 0.1
REUSE_S = 1200
"""How long a generated hub is reused. Its tokens expire after 30 minutes."""
PROGRAM = ("bench.support.undisturbed", "serve")
SETTINGS = {
    "NODE_NAME": "bench",
    "SECRET_KEY_BASE": "0123456789abcdef" * 4,
    "UPSTREAM_ENABLED": "false",
    "RATE_LIMITS": "false",
    "WORKERS": "1",
    "HEXHUB_HOOK_HOSTS": "127.0.0.1",
    "HEXHUB_LOG_LEVEL": "warning",
}
Result = Cost | str
"""A row's cost at one size, or why it failed."""


def generate(folder: Path, size: aged.Size, webhook_url: str) -> None:
    """Write an aged hub to `folder/data`, and what the rows need to know to `folder/facts.json`."""

    async def fill() -> int:
        loaded = config.load(SETTINGS | {"DATA_DIR": str(folder / "data")}, checkout=folder)
        async with app.open_hub(loaded) as hub:
            await aged.generate(hub, size, webhook_url=webhook_url)
            await hub.node.snapshot()  # or the node would write one during a measurement
            with hub.store.view() as view:
                return sum(1 for _ in view.find(s.AuditRecord, "organization", aged.LARGE_ORG))

    shutil.rmtree(folder, ignore_errors=True)
    facts = {"audit_records": asyncio.run(fill()), "webhook_url": webhook_url}
    (folder / "facts.json").write_text(json.dumps(facts))


class _Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(503)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def failing_receiver(url: str) -> Iterator[None]:
    """Serve the webhook's URL, which is still out of order."""
    with ThreadingHTTPServer(("127.0.0.1", int(url.rpartition(":")[2])), _Receiver) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()


def measure_row(row: Row, client: Client, meter: Meter) -> Result:
    costs = []
    try:
        for _ in range(row.runs):
            row.before(client)
            meter.wait_until_idle(RECHECK_S if row.background_s else 0.2 * (not costs))
            with meter.measuring() as cost:
                row.run(client)
                meter.wait_until_idle(row.background_s)
            costs.append(cost)
    except subprocess.CalledProcessError as error:
        return str(error.stderr).strip()
    except OSError as error:
        return str(error)
    return combine(costs)


def combine(results: Sequence[Result]) -> Result:
    """The median CPU time and the longest stall, or the first failure."""
    costs = [each for each in results if isinstance(each, Cost)]
    if len(costs) < len(results):
        return next(each for each in results if isinstance(each, str))
    cpu_s = statistics.median(each.cpu_s for each in costs)
    return Cost(cpu_s, max(each.stall_s for each in costs))


def measure_copy(template: Path, size: aged.Size, rows: Sequence[Row]) -> dict[str, Result]:
    """Run rows on a real node, with a fresh copy of the hub."""
    facts, results = json.loads((template / "facts.json").read_text()), {}
    with tempfile.TemporaryDirectory(prefix="hexhub-growth-") as name:
        data = shutil.copytree(template / "data", Path(name) / "data")
        with failing_receiver(facts["webhook_url"]), nodes.node(data, PROGRAM, **SETTINGS) as node:
            node.wait_for("/health/ready")
            client = Client(node, size, facts["audit_records"])
            meter = Meter(node, f"/packages/{aged.PUBLIC_PACKAGE}")
            if BACKLOG in rows:
                results[BACKLOG.title] = measure_row(BACKLOG, client, meter)
            for hook in client.operator("GET", f"/hooks?org={aged.LARGE_ORG}"):
                client.operator("POST", f"/hooks/{hook['id']}/active", {"active": False})
            for row in rows:
                if row is not BACKLOG:
                    results[row.title] = measure_row(row, client, meter)
                print(f"{template.name}: {row.title}: {results[row.title]}", file=sys.stderr)
    return results


def measure_size(folder: Path, size: aged.Size, wanted: Sequence[Row]) -> dict[str, Result]:
    facts = folder / "facts.json"
    if not facts.exists() or time.time() - facts.stat().st_mtime > REUSE_S:
        generate(folder, size, f"http://127.0.0.1:{free_port()}")
    results: dict[str, Result] = {}
    for rows in COPIES:
        if chosen := [row for row in rows if row in wanted]:
            results |= measure_copy(folder, size, chosen)
    return results


def _measure_titles(folder: Path, size: aged.Size, titles: Sequence[str]) -> dict[str, Result]:
    # Both forked processes would otherwise allocate the same ports.
    use_part(list(SIZES.values()).index(size), len(SIZES))
    return measure_size(folder, size, [row for row in select([]) if row.title in titles])


def measure_round(folder: Path, titles: Sequence[str]) -> dict[str, dict[str, Result]]:
    """Measure both sizes side by side, so that they meet the same machine conditions."""
    with ProcessPoolExecutor(2) as pool:
        jobs = {
            n: pool.submit(_measure_titles, folder / n, size, titles) for n, size in SIZES.items()
        }
        return {name: job.result() for name, job in jobs.items()}


def problems(row: Row, small: Result, large: Result) -> list[str]:
    """The failures of a row, and the limits that it exceeds."""
    if isinstance(small, str) or isinstance(large, str):
        return [f"fails: {each}" for each in (small, large) if isinstance(each, str)][:1]
    exceeded = {
        "ratio": large.cpu_s > row.limit * small.cpu_s,
        "stall": max(small.stall_s, large.stall_s) > STALL_MAX_S,
    }
    return [f"{name} exceeded" for name, found in exceeded.items() if found]


def table(rows: Sequence[Row], small: Mapping[str, Result], large: Mapping[str, Result]) -> str:
    """A Markdown table with CPU time / longest stall in milliseconds."""

    def cell(result: Result) -> str:
        if isinstance(result, str):
            return "fails"
        return f"{result.cpu_s * 1000:,.0f} / {result.stall_s * 1000:,.0f}"

    lines = ["| Operation | 1x | 10x | Ratio |", "|---|---|---|---|"]
    for subject in SUBJECTS:
        if of_subject := [row for row in rows if row.subject == subject]:
            lines.append(f"| **{subject}** | | | |")
        for row in of_subject:
            first, second = small[row.title], large[row.title]
            ratio = ""
            if isinstance(first, Cost) and isinstance(second, Cost) and first.cpu_s:
                ratio = f"{second.cpu_s / first.cpu_s:.1f}"
            cells = (row.name, cell(first), cell(second), ratio)
            lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def select(words: Sequence[str]) -> list[Row]:
    """The rows whose title contains one of these texts; all rows if there are none."""
    rows = [row for rows in COPIES for row in rows]
    return [row for row in rows if any(each.lower() in row.title.lower() for each in words or [""])]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", default=[], help="rows whose title contains this")
    parser.add_argument("--rounds", type=int, default=3, help="each takes about four minutes")
    parser.add_argument("--dir", type=Path, help="reuse the hubs in this directory for 20 minutes")
    parser.add_argument("--list", action="store_true", help="print the titles of the rows")
    given = parser.parse_args()
    rows = select(given.only)
    titles = [row.title for row in rows]
    if not rows:
        parser.error("no row matches; see --list")
    if given.list:
        print("\n".join(titles))
        return
    with tempfile.TemporaryDirectory(prefix="hexhub-growth-") as name:
        folder = (given.dir or Path(name)).absolute()
        rounds = [measure_round(folder, titles) for _ in range(given.rounds)]
    small, large = (
        {title: combine([each[size][title] for each in rounds]) for title in titles}
        for size in SIZES
    )
    print("Node CPU time / longest event loop stall, in milliseconds of CPU time.\n")
    print(table(rows, small, large))
    found = {row.title: problems(row, small[row.title], large[row.title]) for row in rows}
    if failed := [f"{title}: {', '.join(each)}" for title, each in found.items() if each]:
        sys.exit("\n".join(failed))


if __name__ == "__main__":
    main()
