"""Progress is a bar on a terminal, and periodic lines elsewhere."""

from __future__ import annotations

import io

import pytest

from hexhub.cli.common import progress
from hexhub.cli.common.progress import LINE_EVERY_S, Progress
from tests.hexhub.cli.commands import run


class Screen(io.StringIO):
    def isatty(self) -> bool:
        return True


class Clock:
    now = 0.0

    def __call__(self) -> float:
        return self.now


def test_a_terminal_shows_a_progress_bar_and_clears_it() -> None:
    screen, clock = Screen(), Clock()
    progress = Progress("objects", screen, clock)
    progress.show(15, 30, ", 7 bytes copied")
    progress.show(16, 30)  # too soon
    clock.now = 1
    progress.show(30, 30)
    progress.end()
    half = "#" * 15 + "-" * 15
    assert screen.getvalue().split("\r\x1b[K") == [
        "",
        f"[{half}] 15/30 objects, 7 bytes copied",
        f"[{'#' * 30}] 30/30 objects",
        "",
    ]


def test_progress_is_logged_periodically_without_a_terminal() -> None:
    log, clock = io.StringIO(), Clock()
    progress = Progress("objects", log, clock)
    for second in range(12):
        clock.now = second
        progress.show(second, 0)
    progress.end()
    assert log.getvalue() == "5/0 objects\n10/0 objects\n"
    assert LINE_EVERY_S == 5.0


def test_an_interrupted_command_reports_its_progress(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(**_: object) -> None:
        for item in progress.track(["a", "b", "c"], "tarballs"):
            if item == "c":
                raise KeyboardInterrupt

    monkeypatch.setattr("hexhub.cli.hexhub.main", interrupted)
    output = run("import", environ={})
    message = "hexhub: interrupted after 2/3 tarballs; run it again to resume\n"
    assert (output.code, output.err) == (130, message)
    assert list(progress.track(["a"], "tarballs")) == ["a"]
    assert Progress.reached == ""


@pytest.mark.parametrize(("stream", "shown"), [(Screen, True), (io.StringIO, False)])
def test_transfer_progress_appears_only_on_a_terminal(stream, shown):
    out, clock = stream(), Clock()
    progress = Progress("MB received", out, clock)
    clock.now += LINE_EVERY_S
    progress.count(7)
    assert ("7 MB received" in out.getvalue()) is shown
