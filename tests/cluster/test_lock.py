"""The lock on a data directory."""

import os
import subprocess
from types import SimpleNamespace

import pytest

from cluster import DataInUse, lock


@pytest.fixture
def inherited(tmp_path):
    """The lock's descriptor, as a child holds it after its parent was killed."""
    with subprocess.Popen(["true"]) as exited:
        descriptor = lock.acquire_lock(tmp_path)
    (tmp_path / lock.LOCK).write_text(f"{exited.pid}\n")
    return descriptor


def test_waits_for_the_child_of_a_killed_holder(tmp_path, inherited, monkeypatch):
    monkeypatch.setattr(lock, "time", SimpleNamespace(sleep=lambda _: os.close(inherited)))
    with lock.hold_lock(tmp_path):
        assert (tmp_path / lock.LOCK).read_text() == f"{os.getpid()}\n"


def test_refuses_a_holder_in_another_process_namespace(tmp_path, inherited, monkeypatch):
    monkeypatch.setattr(lock, "RETRY_SECONDS", 0)
    with pytest.raises(DataInUse):
        lock.acquire_lock(tmp_path)
    os.close(inherited)


def test_refuses_a_running_holder_without_waiting(tmp_path, monkeypatch):
    monkeypatch.setattr(lock, "time", None)
    with lock.hold_lock(tmp_path), pytest.raises(DataInUse, match=str(os.getpid())):
        lock.acquire_lock(tmp_path)
