"""Start node processes for benchmarks, send them requests and read their resource use."""

from __future__ import annotations

import os
import re
import socket
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from tests.ports import free_port

TICKS = os.sysconf("SC_CLK_TCK")
START_S = 120.0
SERVE = ("hexhub", "serve")


@dataclass(frozen=True)
class BenchNode:
    """A server under test. `started` is its process's start time on the monotonic clock."""

    url: str
    port: int
    environment: Mapping[str, str]
    process: subprocess.Popen[bytes]
    started: float

    @classmethod
    def of(
        cls, port: int, environment: Mapping[str, str], process: subprocess.Popen[bytes]
    ) -> BenchNode:
        """Wrap a server process that was just started on a local port."""
        return cls(f"http://127.0.0.1:{port}", port, environment, process, time.monotonic())

    def processes(self) -> list[int]:
        """Return the server process and its descendants."""
        found = [self.process.pid]
        for pid in found:
            with suppress(OSError):  # a child or a thread exited in the meantime
                for children in Path(f"/proc/{pid}/task").glob("*/children"):
                    found += [int(child) for child in children.read_text().split()]
        return found

    def memory(self) -> tuple[int, int]:
        """Return the anonymous and file-backed resident bytes of all processes."""
        own = files = 0
        for pid in self.processes():
            fields = _status(pid)
            own += fields.get("RssAnon", 0)
            files += fields.get("RssFile", 0)
        return own * 1024, files * 1024

    def cpu_s(self) -> float:
        """Return the total CPU seconds used by all processes."""
        return sum(_cpu_s(pid) for pid in self.processes())

    def descriptors(self) -> int:
        """Count the open files and sockets of the main process."""
        return len(os.listdir(f"/proc/{self.process.pid}/fd"))

    def run(self, *command: str) -> str:
        """Run a `hexhub` command and return its output."""
        done = subprocess.run(
            [sys.executable, "-m", "hexhub", *command],
            env=dict(self.environment),
            check=True,
            capture_output=True,
            text=True,
        )
        return done.stdout.strip()

    def key(self, user: str = "bench") -> str:
        """Return an API key for a user, creating the user if needed."""
        if user not in self.run("user", "list", "--json"):
            self.run("user", "create", user, "--email", f"{user}@example.org")
            self.run("package", "public", "allow")
        wanted = ("--permission", "api", "--permission", "repositories")
        return self.run("key", "create", f"bench{time.time_ns()}", "--user", user, *wanted)

    def get(self, path: str, headers: Mapping[str, str] | None = None) -> bytes:
        """GET a path and return the response body. Raises urllib's errors on failure."""
        request = urllib.request.Request(
            self.url + path, headers={"User-Agent": "bench", "Accept": "*/*", **(headers or {})}
        )
        with urllib.request.urlopen(request, timeout=60) as response:
            body: bytes = response.read()
            return body

    def metric(self, pattern: str) -> float:
        """Return the sum of the samples that start with `hexhub_` and this regular expression."""
        text = self.get("/metrics").decode()
        return sum(map(float, re.findall(rf"^hexhub_{pattern}.* (\S+)$", text, re.MULTILINE)))

    def publish(self, key: str, data: bytes) -> None:
        """Publish a package. Raises urllib's errors if it is rejected."""
        self.post("/api/publish", data, key)

    def post(
        self, path: str, data: bytes, key: str = "", kind: str = "application/octet-stream"
    ) -> bytes:
        """POST to a path and return the response body. Raises urllib's errors on failure."""
        headers = {"User-Agent": "bench", "Content-Type": kind, "Accept": "application/json"}
        if key:
            headers["Authorization"] = key
        request = urllib.request.Request(self.url + path, data=data, headers=headers)
        with urllib.request.urlopen(request, timeout=60) as response:
            body: bytes = response.read()
            return body

    def wait_for(self, path: str) -> float:
        """Poll a path until it returns 200. Return the seconds since the process started."""
        while time.monotonic() - self.started < START_S:
            try:
                self.get(path)
                return time.monotonic() - self.started
            except OSError:
                time.sleep(0.01)
        sys.exit(f"{self.url}{path} did not return 200; exit code: {self.process.poll()}")

    def wait_until_it_listens(self) -> None:
        """Wait until the port accepts connections, for servers with no path to poll."""
        while time.monotonic() - self.started < START_S:
            try:
                socket.create_connection(("127.0.0.1", self.port)).close()
                return
            except OSError:
                time.sleep(0.01)
        sys.exit(f"{self.url} does not listen")


def _status(pid: int) -> dict[str, int]:
    try:
        text = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return {}
    lines = (line.split() for line in text.splitlines())
    return {line[0].rstrip(":"): int(line[1]) for line in lines if line[-1:] == ["kB"]}


def _cpu_s(pid: int) -> float:
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return 0.0
    return (int(fields[11]) + int(fields[12])) / TICKS


@contextmanager
def node(folder: Path, program: Sequence[str] = SERVE, /, **settings: str) -> Iterator[BenchNode]:
    """Start a node on a data directory without waiting for readiness. Stop it after the block."""
    port = free_port()
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    log = {} if "BENCH_SHOW" in os.environ else {"HEXHUB_LOG_FILE": str(folder / "hexhub.log")}
    environment = os.environ | {
        "PORT": str(port),
        "DATA_DIR": str(folder),
        **log,
        "DEPENDENCY_CHECK": "off",
        "UPSTREAM_ENABLED": "false",
        "HEXHUB_README_PICTURES": "false",
        "CLUSTERING_ENABLED": "false",
        **settings,
    }
    quiet = None if "BENCH_SHOW" in os.environ else subprocess.DEVNULL
    command = [sys.executable, "-m", *program]
    started = subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=quiet)
    with ended(started) as process:
        yield BenchNode.of(port, environment, process)


@contextmanager
def ended(process: subprocess.Popen[bytes]) -> Iterator[subprocess.Popen[bytes]]:
    """Yield a process, and terminate it after the block."""
    try:
        yield process
    finally:
        process.terminate()
        try:
            process.wait(timeout=40)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def fsync_rates(folder: Path) -> tuple[float, float]:
    """Durable writes per second of 4 KiB: one at a time, and by sixteen threads together."""
    return _fsyncs(folder, 1), _fsyncs(folder, 16)


def _fsyncs(folder: Path, threads: int) -> float:
    code = (
        "import os,sys,time,threading\n"
        "folder,threads=sys.argv[1],int(sys.argv[2])\n"
        "counts=[0]*threads\n"
        "def work(n):\n"
        "  with open(f'{folder}/fsync{n}','wb',buffering=0) as file:\n"
        "    while time.monotonic()<end:\n"
        "      file.write(b'x'*4096); os.fdatasync(file.fileno()); counts[n]+=1\n"
        "end=time.monotonic()+1.5\n"
        "all=[threading.Thread(target=work,args=(n,)) for n in range(threads)]\n"
        "[each.start() for each in all]; [each.join() for each in all]\n"
        "print(sum(counts)/1.5)\n"
    )
    command = [sys.executable, "-c", code, str(folder), str(threads)]
    done = subprocess.run(command, check=True, capture_output=True, text=True)
    for each in folder.glob("fsync*"):
        each.unlink()
    return float(done.stdout)
