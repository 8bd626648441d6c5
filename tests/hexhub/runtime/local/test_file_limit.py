"""The open file limit under the rules of Linux and macOS."""

import resource

import pytest

from hexhub.runtime.local.file_limit import raise_file_limit

UNLIMITED = 2**63 - 1


@pytest.mark.parametrize(
    ("soft", "hard", "accepted"),
    [(1024, 524_288, 524_288), (256, UNLIMITED, 10_240), (20_000, UNLIMITED, 20_000), (64, 99, 64)],
)
def test_the_limit_is_raised_and_never_lowered(monkeypatch, soft, hard, accepted):
    limits = [soft, hard]

    def setrlimit(kind, wanted):
        if wanted[0] > accepted:
            raise ValueError("current limit exceeds maximum limit")
        limits[:] = wanted

    monkeypatch.setattr(resource, "getrlimit", lambda kind: tuple(limits))
    monkeypatch.setattr(resource, "setrlimit", setrlimit)
    assert (raise_file_limit(), limits) == (accepted, [accepted, hard])
