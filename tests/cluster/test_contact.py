"""When a member counts as cut off: neither for a pause of its own nor for an election."""

from __future__ import annotations

import pytest

from cluster.contact import LEADERLESS_SECONDS, RECONNECT_SECONDS, START_SECONDS, Contact

OTHERS = frozenset({"1/b", "2/c"})
NOBODY: frozenset[str] = frozenset()
TICK = 0.05


class Facts:
    others = OTHERS
    voters = OTHERS | {"0/a"}


class Life:
    """A member whose time passes when the test says so."""

    def __init__(self) -> None:
        self.now = 100.0
        self.contact = Contact(Facts(), lambda: self.now)

    def passes(self, seconds: float, heard: frozenset[str], *, led: bool = False) -> bool:
        """Let time pass in ticks; whether it was cut off at any of them."""
        cut = False
        for _ in range(round(seconds / TICK)):
            self.now += TICK
            lease = self.now + 1 if led else 0.0
            self.contact.update(heard, led=led, lease_until=lease)
            cut = cut or self.contact.cut_off
        return cut


@pytest.fixture
def life() -> Life:
    """One that has been well for a while."""
    life = Life()
    assert not life.passes(10, OTHERS, led=True)
    return life


def test_it_is_cut_off_when_it_hears_too_few_and_no_more_when_it_hears_them(life: Life) -> None:
    assert life.passes(1, NOBODY)
    assert life.contact.cut_off
    life.passes(TICK, frozenset({"1/b"}), led=True)
    assert not life.contact.cut_off


def test_an_election_is_waited_for_and_a_majority_that_elects_nobody_is_not(life: Life) -> None:
    assert not life.passes(LEADERLESS_SECONDS - 1, OTHERS)
    assert life.passes(2, OTHERS)


def test_a_start_waits_for_the_others_a_while() -> None:
    life = Life()
    assert not life.passes(START_SECONDS, NOBODY)
    assert life.passes(1, NOBODY)


def test_a_pause_is_not_the_silence_of_the_others(life: Life) -> None:
    life.now += 60
    assert not life.passes(RECONNECT_SECONDS, NOBODY)
    assert not life.passes(1, OTHERS, led=True)
    life.now += 60
    assert life.passes(RECONNECT_SECONDS + 1, NOBODY)


def test_who_has_not_applied_an_entry_is_named_until_it_believes_no_more(life: Life) -> None:
    applied = {"1/b": 7, "2/c": 6}
    assert list(life.contact.stale_members(OTHERS, applied, 7, 60)) == ["c"]
    assert life.contact.stale_members(OTHERS, applied, 6, 60) == {}
    life.passes(50, frozenset({"1/b"}), led=True)
    assert 10 < life.contact.stale_members(OTHERS, applied, 7, 60)["c"] < 15
    life.passes(20, frozenset({"1/b"}), led=True)
    assert life.contact.stale_members(OTHERS, applied, 7, 60) == {}
