"""A registry of the nodes running on this machine, based on locked files.

Each node writes its details to `run/<NODE_NAME>.json`. A second node with the same name and another
data directory uses `<NODE_NAME>~2.json`. The node locks the file, and the kernel releases the lock
however the process exits. A stale file or a reused PID is therefore never mistaken for a node.
"""

from __future__ import annotations

import fcntl
import json
import os
from dataclasses import asdict, dataclass
from pathlib import Path

_MOST_BYTES = 1 << 16


@dataclass(frozen=True, slots=True)
class RunningNode:
    """The registered details of a local node.

    `host` and `port` are its HTTP listener, and `url` is its public URL. `cluster_host` and
    `cluster_port` are its cluster listener; port 0 means that it has none.
    """

    name: str
    pid: int
    host: str
    port: int
    url: str
    data_dir: str
    cluster_host: str = ""
    cluster_port: int = 0


class Announcement:
    """A node's registry file. Its locks are held until the process exits."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def withdraw(self) -> None:
        """Remove the file but keep the lock, so that watchers still wait for the actual exit."""
        self._path.unlink(missing_ok=True)


def _directory(home: Path) -> Path:
    return home / "run"


def announce(home: Path, node: RunningNode) -> Announcement | None:
    """Register this process as `node`.

    Returns None if `home` is not writable, as in a read-only image. Commands then locate the node
    by DATA_DIR.
    """
    try:
        _directory(home).mkdir(parents=True, exist_ok=True)
        stem = _claim(_directory(home), node.name)
        # Lock and write before the rename, so that readers never see stale or partial content.
        new = stem.with_name(stem.name + ".new")
        descriptor = _open(new)
        _try_lock(descriptor, fcntl.LOCK_EX)
        os.write(descriptor, json.dumps(asdict(node)).encode())
        return Announcement(new.rename(stem.with_name(stem.name + ".json")))
    except OSError:
        return None


def _claim(directory: Path, name: str) -> Path:
    """Lock the first unused name of `name`, `name~2`, … for the lifetime of this process."""
    number = 1
    while True:
        stem = directory / (name if number == 1 else f"{name}~{number}")
        descriptor = _open(stem.with_name(stem.name + ".lock"))
        if _try_lock(descriptor, fcntl.LOCK_EX):
            return stem
        os.close(descriptor)
        number += 1


def _open(path: Path) -> int:
    """Open a descriptor to be kept, with its locks, until the process exits."""
    return os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o644)


def _try_lock(descriptor: int, kind: int) -> bool:
    try:
        fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


class Watch:
    """Detects a node's exit through its file lock. Close it after use."""

    def __init__(self, running: RunningNode, descriptor: int) -> None:
        self.running = running
        self._descriptor = descriptor

    def ended(self) -> bool:
        """Whether the node's process has exited."""
        return _is_free(self._descriptor)

    def close(self) -> None:
        os.close(self._descriptor)

    def __enter__(self) -> Watch:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def nodes(home: Path) -> list[RunningNode]:
    """List the running nodes registered in `home`, sorted by name."""
    found = []
    for path in _files(home):
        seen = _watch_file(path)
        if seen is not None:
            with seen:
                found.append(seen.running)
    return found


def list_crashed(home: Path) -> list[RunningNode]:
    """List the nodes that exited without unregistering."""
    found = []
    for path in _files(home):
        try:
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        except OSError:
            continue
        running = _read(descriptor) if _is_free(descriptor) else None
        os.close(descriptor)
        if running is not None:
            found.append(running)
    return found


def watch(home: Path, node: RunningNode) -> Watch | None:
    """Start watching a node. Returns None if it has already exited."""
    for path in _files(home):
        seen = _watch_file(path)
        if seen is not None:
            if seen.running == node:
                return seen
            seen.close()
    return None


def _files(home: Path) -> list[Path]:
    return sorted(_directory(home).glob("*.json"))


def _watch_file(path: Path) -> Watch | None:
    """Watch the node registered at `path`, if it is running."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return None
    running = None if _is_free(descriptor) else _read(descriptor)
    if running is None:
        os.close(descriptor)
        return None
    return Watch(running, descriptor)


def _is_free(descriptor: int) -> bool:
    """Whether no node holds the file's lock."""
    if not _try_lock(descriptor, fcntl.LOCK_SH):
        return False
    fcntl.flock(descriptor, fcntl.LOCK_UN)
    return True


def _read(descriptor: int) -> RunningNode | None:
    """Parse a registry file. Returns None for an unknown format, such as another version's."""
    try:
        return RunningNode(**json.loads(os.pread(descriptor, _MOST_BYTES, 0)))
    except (ValueError, TypeError):
        return None
