"""The decision about the member `a`, by the history of its own and its peers' attempts."""

import pytest

from cluster.consensus.reports import REPORT_BYTES_MAX
from hexhub.health import reports
from hexhub.health.reports import Report, Result
from hexhub.health.verdict import decide

DAMPING_S = 10
BROKEN, WORKING = "+0 -20 -30", "+0 +30"


def history(text):
    """`+5 -8` is a success at second 5, then a failure at second 8. `!8` is a rejected login."""
    result = Result()
    for each in text.split():
        problem, at = "" if each[0] == "+" else "refused", int(each[1:])
        result = result.after(problem, at, at, is_rejected=each[0] == "!")
    return result


def voter(*, serving=True, **works):
    return Report(results={w: history(text) for w, text in works.items()}, is_serving_voter=serving)


def verdict(now=100, **members):
    return decide(members, "a", now, DAMPING_S)


CASES = {
    "healthy": (WORKING, WORKING, False, False),
    "fails beside a working voter": (BROKEN, WORKING, True, True),
    "within the damping": ("+0 -20 -29", WORKING, False, False),
    "the success is from before": (BROKEN, "+19", False, False),
    "the peer has yet to notice an outage": (BROKEN, "+21", False, False),
    "the peer has not tried": (BROKEN, "", False, False),
    "both fail": (BROKEN, "+30 -31", False, False),
    "slower to recover": ("+0 -20 -62", "+0 -20 +60 +90", False, False),
    "does not recover": ("+0 -20 -70", "+0 -20 +60 +70", True, True),
    "recovered": (f"{BROKEN} +31", WORKING, False, False),
    "fails again": (f"{BROKEN} +31 -32 -35", "+50", False, False),
    "new, before the confirmation": ("-20", "+0", False, True),
    "new, and confirmed": ("-20", "+21", True, True),
    "new, just after an outage": ("-20", "-10 +19", False, True),
    "new, during an outage": ("-20", "+0 -10", False, False),
    "new, and slower to recover": ("-20 -61", "+0 -10 +60 +62", False, False),
    "new, and does not recover": ("-20 -70", "+0 -10 +60 +70", True, True),
}


@pytest.mark.parametrize(("own", "peer", "avoided", "unready"), CASES.values(), ids=CASES)
def test_storage_failures_determine_avoidance_and_readiness(own, peer, avoided, unready):
    found = verdict(a=voter(storage=own), b=voter(storage=peer))
    assert found.substitutes("a", "storage") == ({"b"} if avoided else set())
    assert bool(found.unready_reason("a")) == unready


@pytest.mark.parametrize("work", ["upstream", "upstream/oban", "backup", "email", "sso"])
@pytest.mark.parametrize(("own", "avoided"), [(BROKEN, {"a"}), ("-20 -30", {"a"}), ("-20", set())])
def test_other_work_affects_neither_readiness_nor_leadership(work, own, avoided):
    found = verdict(a=voter(**{work: own}), b=voter(**{work: WORKING}))
    assert found.avoided(work) == avoided
    assert (found.unready_reason("a"), found.avoided(*reports.ESSENTIAL)) == (None, set())


@pytest.mark.parametrize("own", [BROKEN, "-20"])
@pytest.mark.parametrize(
    "peers",
    [
        {},
        {"b": voter()},
        {"b": voter(serving=False, storage=WORKING)},
        {"b": voter(storage=WORKING, replication=BROKEN)},
        {"b": voter(storage=WORKING, write=BROKEN)},
    ],
)
def test_only_a_serving_voter_displaces_a_member(own, peers):
    found = verdict(a=voter(storage=own, write=WORKING), **peers)
    assert not any(each.substitutes or each.blocks_readiness for each in found.failures)


def test_a_full_member_is_avoided_during_a_storage_outage():
    found = verdict(a=voter(storage=BROKEN, write=BROKEN), b=voter(storage=BROKEN, write=WORKING))
    assert found.substitutes("a", *reports.ESSENTIAL) == {"b"}


def test_a_failed_connection_names_its_target():
    (failure,) = verdict(a=voter(**{"cluster_port/b": BROKEN})).failures
    assert (failure.member, failure.work, failure.blocks_readiness) == ("b", "cluster_port", False)


@pytest.mark.parametrize(
    ("own", "peer", "now", "is_due"),
    [
        ("", "", 900, False),
        ("+0", "-1 +2", 900, False),
        ("", "-20", 20, True),
        ("+20", "-20", 21, False),
        ("-20", "", 22, True),
        ("-20 -900", "-20", 929, False),
        ("-20 -900", "-20", 930, True),
        ("-20 -900", "-20 +901", 902, True),
        ("!20", "!20", 919, False),
        ("!20", "!20", 920, True),
        ("!20", "+30", 919, False),
        ("!20", "-30 -90", 919, False),
        ("!20", "!20 +60", 61, True),
        ("!20 !61", "!20 +60", 900, False),
        ("", "!20", 21, True),
        ("+22", "!20", 921, False),
        ("-22", "!20", 24, True),
    ],
)
def test_probes_run_only_beside_a_failure_and_back_off(own, peer, now, is_due):
    found = verdict(now, a=voter(email=own, sso=""), b=voter(email=peer, backup=BROKEN))
    assert found.probes == ({"email"} if is_due else set())


def test_a_requested_check_probes_everything_once():
    found = verdict(a=voter(email="+49", sso="+51"), b=Report(check_requested_at=50))
    assert (found.probes, found.unchecked) == ({"email"}, {"a"})


def test_a_report_moves_to_the_receivers_clock():
    sent = reports.encode(voter(email="-1 +5 -8 !9", sso=""), 10)
    assert reports.decode(sent, 510) == voter(email="-501 +505 -508 !509", sso="")
    assert reports.decode(b"\xc1", 0) is None


def test_the_largest_report_can_be_sent():
    result = Result().after("\N{SNOWMAN}\ud800" * 1000, 0, 0)
    results = {f"upstream/{number:0255}": result for number in range(reports.RESULTS_MAX)}
    assert len(reports.encode(Report(results=results), 0)) <= REPORT_BYTES_MAX


@pytest.mark.parametrize(("own", "is_confirmed"), [("+0 -20 -22", False), ("+0 -20 -24", True)])
def test_a_member_is_blamed_only_for_a_repeated_failure(own, is_confirmed):
    found = verdict(a=voter(email=own), b=voter(email=WORKING))
    assert (found.failures[0].is_isolated, not found.unchecked) == (is_confirmed, is_confirmed)


@pytest.mark.parametrize(
    ("own", "peer", "avoided"),
    [
        ("!20", "+21", {"a"}),
        ("!20", "+19", set()),
        ("!20", "!21", set()),
        ("!20", "!20 +60", set()),
        ("!20 !61", "!20 +60", {"a"}),
    ],
)
def test_one_rejected_login_is_conclusive(own, peer, avoided):
    found = verdict(a=voter(email=own), b=voter(email=peer))
    assert (found.avoided("email"), found.unchecked) == (avoided, set())


@pytest.mark.parametrize(
    ("own", "peer", "is_due", "avoided"),
    [
        ("+28", BROKEN, True, set()),
        ("+32", BROKEN, False, {"b"}),
        ("+0 -20 +60", "+0 -20 -90", True, set()),
        ("+0 -20 -98", "+32", True, {"a"}),
    ],
)
def test_only_the_avoided_member_keeps_probing_the_storage(own, peer, is_due, avoided):
    found = verdict(a=voter(storage=own), b=voter(storage=peer))
    assert (bool(found.probes), found.avoided("storage")) == (is_due, avoided)
