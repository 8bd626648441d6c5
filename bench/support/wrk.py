"""Generate HTTP load with `wrk` and measure the server's CPU time."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from bench.support.nodes import BenchNode

AGENT = "hex_core/0.15.0 (hex/2.5.1) (httpc) (OTP/27)"
REPLAY = """local all, n = {}, 0
for each in io.open([[%s]]):read("*a"):gmatch("[^|]+") do all[#all + 1] = each end
function request() n = n %% #all + 1 return all[n] end
"""


@dataclass(frozen=True)
class Found:
    """One run's requests per second, p99 latency in milliseconds and requests per CPU second."""

    rate: float
    p99: float
    per_cpu: float


def run(url: str, connections: int, seconds: int) -> tuple[float, float]:
    """Run wrk, and return requests per second and p99 latency in milliseconds."""
    given = [f"-c{connections}", f"-d{seconds}s", "--latency"]
    for line in ("Accept: */*", "User-Agent: bench"):
        given += ["-H", line]
    out = subprocess.run(
        ["wrk", "-t1", *given, url], capture_output=True, text=True, check=True
    ).stdout
    rate = re.search(r"Requests/sec:\s+([\d.]+)", out)
    p99 = re.search(r"99%\s+([\d.]+)(us|ms|s|m)\b", out)
    if rate is None or p99 is None or "Non-2xx" in out:
        sys.exit(f"wrk on {url} failed:\n{out}")
    scale = {"us": 0.001, "ms": 1.0, "s": 1000.0, "m": 60_000.0}[p99[2]]
    return float(rate[1]), float(p99[1]) * scale


def measured(cpu_s: Callable[[], float], load: Callable[[], tuple[float, float]], s: int) -> Found:
    """Generate load for `s` seconds, and return throughput, latency and server CPU efficiency."""
    before = cpu_s()
    rate, p99 = load()
    used = cpu_s() - before
    return Found(rate, p99, rate * s / used if used else 0.0)


@dataclass(frozen=True)
class Request:
    """A GET, or a POST if it has a body."""

    path: str
    headers: dict[str, str]
    body: str = ""

    def text(self) -> str:
        headers = {"Host": "hub.example.org", "User-Agent": AGENT} | self.headers
        if self.body:
            headers["Content-Length"] = str(len(self.body))
        lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        return f"{'POST' if self.body else 'GET'} {self.path} HTTP/1.1\r\n{lines}\r\n{self.body}"


def script(path: Path, requests: list[Request]) -> Path:
    """Write a wrk script that sends these requests in a cycle."""
    data = path.with_suffix(".requests")
    data.write_bytes("|".join(each.text() for each in requests).encode())
    path.write_text(REPLAY % data)
    return path


def replay(server: BenchNode, script: Path, seconds: int) -> float:
    """Run a script on 32 connections. Returns the server's CPU seconds per request."""
    before = server.cpu_s()
    command = ["wrk", "-t1", "-c32", f"-d{seconds}s", "-s", str(script), server.url]
    out = subprocess.check_output(command, text=True)
    count = re.search(r"([1-9]\d*) requests in", out)
    if count is None or "Non-2xx" in out:
        sys.exit(f"wrk on {server.url} failed:\n{out}")
    return (server.cpu_s() - before) / int(count[1])
