"""Opaque member reports, and yielding leadership to named voters."""

import pytest

from cluster.consensus.reports import REPEAT_SECONDS, REPORT_BYTES_MAX, Reports
from tests.support.polling import eventually


def contents(node):
    return {name: report.content for name, report in node.member_reports().items()}


def test_a_report_is_sent_on_change_on_connect_and_at_an_interval():
    sender, receiver = Reports(lambda: 100.0), Reports(lambda: 7.0)

    def is_sent(now):
        ping = {}
        sender.attach("b", ping, now)
        receiver.receive("a", ping)
        return bool(ping)

    assert not is_sent(100)
    sender.set(b"first")
    assert [is_sent(now) for now in (100, 101, 101 + REPEAT_SECONDS)] == [True, False, True]
    sender.set(b"second")
    assert [is_sent(107), is_sent(107)] == [True, False]
    sender.reset("b")
    assert is_sent(108)
    assert receiver.get("a") == (b"second", 8)
    with pytest.raises(ValueError, match="more than"):
        sender.set(bytes(REPORT_BYTES_MAX + 1))


async def test_a_report_lasts_as_long_as_its_process(members):
    a, b, c = await members.three()
    largest = bytes(REPORT_BYTES_MAX)
    a.set_member_report(largest)
    b.set_member_report(b"of b")
    await eventually(lambda: contents(c) == {"a": largest, "b": b"of b"})
    await b.close()
    await eventually(lambda: contents(c) == {"a": largest})
    assert (await c.can_connect_to("a"), await c.can_connect_to("b")) == (True, False)
    b = await members.open("b")
    await eventually(lambda: contents(b) == {"a": largest})
    await eventually(lambda: all(each.reachable for each in c.members()))
    assert "b" not in contents(c)


async def test_leadership_is_yielded_only_to_an_eligible_candidate(members):
    a, b, c = await members.three()
    await b.drain()
    await a.yield_leadership({"b"})
    assert a.leading
    await b.undrain()
    await a.yield_leadership({"c"})
    assert await members.leader(a, b, c) is c
