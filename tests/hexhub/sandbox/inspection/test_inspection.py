"""The inspection worker agrees with in-process parsing, and recovers from failures."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pprint import pformat

import pytest

from hexhub.clock import Clock
from hexhub.errors import Malformed
from hexhub.formats.packages.tarball import read, read_metadata
from hexhub.sandbox.inspection.inspector import InspectionResult, TarballInspector
from hexhub.timings import Timings
from tests.hexhub.formats.golden import load, read as golden
from tests.hexhub.packages import crafted, package

CASES = [
    f"{kind}/{case['file']}" for kind in ("good", "bad", "lenient") for case in load(f"{kind}.json")
]


@pytest.fixture
def timings():
    return Timings()


@pytest.fixture
async def inspecting(timings) -> AsyncIterator[TarballInspector]:
    running = TarballInspector(Clock(timings))
    yield running
    await running.close()


def read_in_process(data: bytes) -> tuple[object, str | None]:
    """The same from a reading in this process: a tarball or its metadata, and why it is refused."""
    try:
        return read(data), None
    except Malformed as error:
        problem = str(error)
    try:
        return read_metadata(data), problem
    except Malformed as error:
        return None, str(error)


async def test_the_worker_and_in_process_reader_agree_on_every_golden_file(
    inspecting: TarballInspector,
) -> None:
    files = [golden(case) for case in CASES]
    answers = await asyncio.gather(*map(inspecting.read, files))
    reported = 0
    for case, data, response in zip(CASES, files, answers, strict=True):
        if response is None:  # left to a reading here
            continue
        reported += 1
        assert pformat((response.tarball, response.problem)) == pformat(read_in_process(data)), case
        assert (response.scanned is None) == (response.problem is not None), case
    assert reported > len(files) * 0.9


@pytest.mark.parametrize("extra", [b"1180591620717411303424", b"{1, 2, 3}"])
async def test_the_worker_declines_metadata_that_it_cannot_serialize_losslessly(
    inspecting: TarballInspector, extra: bytes
) -> None:
    data = crafted(b'{<<"name">>, <<"pine">>}.\n{<<"extra">>, [' + extra + b"]}.\n")
    assert read(data).metadata["extra"]
    assert await inspecting.read(data) is None


async def test_a_timed_out_inspection_does_not_block_the_next(
    inspecting: TarballInspector, timings, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert isinstance(await inspecting.read(package("pine")), InspectionResult)
    monkeypatch.setattr(timings, "inspection_s", 0.01)
    slow = package("oak", text="\n" * 60_000_000)
    assert await inspecting.read(slow) is None
    monkeypatch.undo()
    assert isinstance(await inspecting.read(package("pine")), InspectionResult)


async def test_a_canceled_inspection_does_not_affect_others(inspecting: TarballInspector) -> None:
    asking = [asyncio.create_task(inspecting.read(package(f"p{at}"))) for at in range(6)]
    await asyncio.sleep(0)
    for task in asking[::2]:
        task.cancel()
    done = await asyncio.gather(*asking, return_exceptions=True)
    names = [
        each.tarball.name if isinstance(each, InspectionResult) and each.tarball else None
        for each in done
    ]
    assert names == [None, "p1", None, "p3", None, "p5"]


async def test_a_killed_worker_is_replaced(inspecting: TarballInspector) -> None:
    assert await inspecting.read(package("pine"))
    process = inspecting._worker._process
    assert process is not None
    process.kill()
    await process.wait()
    assert await inspecting.read(package("pine"))


async def test_a_failed_worker_start_is_not_retried_immediately(
    inspecting: TarballInspector, monkeypatch: pytest.MonkeyPatch
) -> None:
    started = []

    async def none(*_: object, **__: object) -> None:
        started.append(1)
        raise OSError("no more processes")

    monkeypatch.setattr(asyncio, "create_subprocess_exec", none)
    assert [await inspecting.read(package("pine")) for _ in range(3)] == [None] * 3
    assert started == [1]


async def test_closing_the_inspector_releases_waiting_callers() -> None:
    running = TarballInspector(Clock())
    asking = asyncio.create_task(running.read(package("pine")))
    await asyncio.sleep(0)
    await running.close()
    assert await asking is None
