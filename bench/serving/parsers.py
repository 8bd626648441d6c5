"""Growth of each parser up to its input limit, and the longest wait of another request meanwhile.

    python -m bench.serving.parsers [--only TEXT]

1x is a hundredth of the limit. Requests go to a real node, while a second client polls /health.
Parsers without a route of their own run in this process. Each figure is the median of three runs.
"""

from __future__ import annotations

import argparse
import json
import statistics
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from itertools import count
from pathlib import Path

from bench.serving import hub_config
from bench.support import nodes, tables
from hexhub.errors import Malformed
from hexhub.formats.advisories import osv
from hexhub.formats.dependencies import lockfile
from hexhub.formats.git import git_protocol
from hexhub.formats.licenses import license_terms
from hexhub.formats.terms import erlang_text
from hexhub.formats.text import html_text
from hexhub.http import bodies
from hexhub.services.search.sources import PAGE_MAX, TEXT_MAX
from hexhub.services.search.text import split_words
from hexhub.sites.api import hub_config as api_hub_config
from tests.support.locks import mix_lock
from tests.support.packages import tarball

RUNS = 3
_serial = count()


@dataclass(frozen=True)
class Case:
    name: str
    limit: int
    generate: Callable[[int], bytes]
    target: str | Callable[[bytes], object]
    """A method and a path, or a function."""
    content_type: str = "application/octet-stream"


def repeated(head: str, unit: str, tail: str = "") -> Callable[[int], bytes]:
    """A generator that fills a size with `unit`, in which `@@@@@@` becomes a counter."""

    def generate(size: int) -> bytes:
        times = (size - len(head) - len(tail)) // len(unit)
        numbered = (unit.replace("@@@@@@", f"{n:06}") for n in range(times))
        return (head + ("".join(numbered) if "@" in unit else unit * times) + tail).encode()

    return generate


def cases() -> Iterator[Case]:
    width = lockfile.SIZE_MAX // lockfile.ENTRIES_MAX + 1  # reaches both limits together
    mix = mix_lock({"p@@@@@@": "1.0.0"}).decode().splitlines()[1]
    rebar = '{<<"p@@@@@@">>,{pkg,<<"p@@@@@@">>,<<"1.0.0">>},0},'
    gleam = '{ name = "p@@@@@@", version = "1.0.0", requirements = [], source = "hex" },'
    for name, generate in {
        "mix.lock, packages": repeated("%{", mix.ljust(width), "}"),
        "mix.lock, blank lines": repeated("", "\n", "x"),
        "rebar.lock, packages": repeated(
            "[", rebar.ljust(width), rebar.replace("@", "z")[:-1] + "]."
        ),
        "manifest.toml, packages": repeated("packages = [", gleam.ljust(width), "]"),
    }.items():
        yield Case(name, lockfile.SIZE_MAX, generate, "POST /api/check")
    for name in ("tiny items", "blank lines", "aliases", "rules"):
        route = "PUT /api/admin/configuration?dry_run=true"
        yield Case(f"hub.yaml, {name}", api_hub_config.SIZE_MAX, partial(_hub_yaml, name), route)
    for name, limit, generate, media in (
        ("JSON, empty lists", bodies.PARSED_SIZE_MAX, repeated("[", "[],", "0]"), "json"),
        (
            "JSON, keys",
            bodies.PARSED_SIZE_MAX,
            repeated("{", '"@@@@@@":0,'.ljust(81), '"":0}'),
            "json",
        ),
        ("Erlang term, list", bodies.PARSED_SIZE_MAX, _erlang_list, "vnd.hex+erlang"),
        ("Form, escapes", bodies.FORM_SIZE_MAX, repeated("a=", "%41"), "x-www-form-urlencoded"),
    ):
        yield Case(name, limit, generate, "POST /api/keys", f"application/{media}")
    yield Case("Package metadata, strings", erlang_text.SIZE_MAX, _package, "POST /api/publish")
    haves = repeated("", f"0032have {'0' * 34}@@@@@@\n")
    route = "POST /git/hexpm/pine.git/git-upload-pack"
    yield Case("Git request, commits", git_protocol.REQUEST_SIZE_MAX, haves, route)
    advisory = {
        "id": "BENCH-@@@@@@",
        "modified": "2026-01-01T00:00:00Z",
        "affected": [{"package": {"ecosystem": "Hex", "name": "pine"}, "versions": ["1.0.0"]}],
    }
    records = repeated("", json.dumps(advisory) + "\n")
    yield Case(
        "OSV, records", osv.MEMBER_SIZE_MAX, records, lambda data: list(osv.read_export(data, []))
    )
    for name, unit in (("alternatives", "GPL v2 or "), ("remarks", "a (b) ")):
        yield Case(
            f"License, {name}", license_terms.LENGTH_MAX, repeated("", unit, "MIT"), _license
        )
    yield Case(
        "Search, case changes",
        TEXT_MAX,
        repeated("", "aBC"),
        lambda data: split_words(data.decode()),
    )
    for name, unit in (("tags", "<p>"), ("unclosed tags", "<a ")):
        yield Case(
            f"Docs HTML, {name}",
            PAGE_MAX,
            repeated("", unit),
            lambda data: html_text.extract(data.decode(), 4000),
        )


def _hub_yaml(name: str, size: int) -> bytes:
    return hub_config.INPUTS[name](size - 40).encode()


def _erlang_list(size: int) -> bytes:
    length = (size - 7) // 81
    return b"\x83l" + length.to_bytes(4) + (b"m" + (76).to_bytes(4) + b"x" * 76) * length + b"j"


def _package(size: int) -> bytes:
    licenses = ["MIT"] * ((size - 1000) // 16)
    return tarball(f"pine{next(_serial)}", "1.0.0", {"README.md": b"pine"}, licenses=licenses)


def _license(data: bytes) -> object:
    license_terms._read.cache_clear()
    return license_terms.read(data.decode())


def run(node: nodes.BenchNode, key: str, case: Case, size: int) -> tuple[float, float, str]:
    """Seconds for one input, seconds of the slowest concurrent request, and the outcome."""
    data = case.generate(size)

    def submit() -> tuple[float, str]:
        started, outcome = time.monotonic(), "parsed"
        try:
            if isinstance(case.target, str):
                method, path = case.target.split()
                headers = {"Authorization": key, "Content-Type": case.content_type}
                request = urllib.request.Request(node.url + path, data, headers, method=method)
                with urllib.request.urlopen(request, timeout=60) as response:
                    response.read()
                    outcome = str(response.status)
            else:
                case.target(data)
        except urllib.error.HTTPError as error:
            outcome = str(error.code)
        except Malformed:
            outcome = "refused"
        return time.monotonic() - started, outcome

    with ThreadPoolExecutor(1) as pool:
        pending, wait = pool.submit(submit), 0.0
        while isinstance(case.target, str) and not pending.done():
            started = time.monotonic()
            node.get("/health")
            wait = max(wait, time.monotonic() - started)
            time.sleep(0.005)
        elapsed, outcome = pending.result()
    return elapsed, wait, outcome


def row(node: nodes.BenchNode, key: str, case: Case) -> list[str]:
    times, waits = [], []
    for size in (case.limit // 100, case.limit // 10, case.limit):
        elapsed, waited, outcomes = zip(
            *(run(node, key, case, size) for _ in range(RUNS)), strict=True
        )
        times.append(f"{statistics.median(elapsed) * 1000:,.1f} ms ({outcomes[-1]})")
        waits.append(statistics.median(waited))
    wait = f"{max(waits) * 1000:,.0f} ms" if isinstance(case.target, str) else "not measured"
    return [case.name, f"{case.limit:,}", *times, wait]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="measure the inputs whose name contains this")
    only = parser.parse_args().only
    with (
        tempfile.TemporaryDirectory() as folder,
        nodes.node(Path(folder), RATE_LIMITS="false") as node,
    ):
        node.wait_for("/health")
        node.run("user", "create", "bench", "--email", "bench@example.org", "--admin")
        node.run("package", "public", "allow")
        permissions = ("--permission", "api", "--permission", "hub")
        key = node.run("key", "create", "bench", "--user", "bench", *permissions)
        tables.show(
            ("Input", "Limit (bytes)", "1x", "10x", "At the limit", "Longest wait"),
            (row(node, key, case) for case in cases() if only in case.name),
        )


if __name__ == "__main__":
    main()
