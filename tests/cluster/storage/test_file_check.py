"""A check in a child process ends, however slowly that process starts."""

import sys

import pytest

from cluster.storage import file_check
from cluster.storage.state import STATE_SPACES, State

pytestmark = pytest.mark.timeout(60)


@pytest.fixture
def data(tmp_path, monkeypatch):
    State(tmp_path, map_size=1 << 20).close()
    monkeypatch.setattr(file_check, "IN_PROCESS_BYTES_MAX", 0)
    monkeypatch.setattr(file_check, "POLL_SECONDS", 0.001)
    return tmp_path / "1/data.mdb"


@pytest.fixture
def hanging_child(tmp_path, monkeypatch):
    program = tmp_path / "python"
    program.write_text("#!/bin/sh\nexec sleep 120\n")
    program.chmod(0o755)
    monkeypatch.setattr(sys, "executable", str(program))


def test_a_child_that_starts_late_receives_more_input_than_a_pipe_holds(data, monkeypatch):
    monkeypatch.delattr(file_check, "_check_here")
    polls = iter(range(10_000))
    pages = data.read_bytes().ljust(2 << 20, b"\0")
    result = file_check.check(data, meta_pages=pages, canceled=lambda: next(polls, None) is None)
    assert set(result.spaces) == set(STATE_SPACES)


def test_the_node_checks_the_file_itself_after_the_deadline(data, hanging_child, monkeypatch):
    monkeypatch.setattr(file_check, "CHILD_SECONDS", 0)
    assert set(file_check.check(data).spaces) == set(STATE_SPACES)


def test_a_child_that_reads_no_input_can_be_canceled(data, hanging_child):
    with pytest.raises(file_check.Canceled):
        file_check.check(data, meta_pages=bytes(2 << 20), canceled=iter((False, True)).__next__)
