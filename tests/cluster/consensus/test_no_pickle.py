"""No message between members reaches pickle, which would run code from its sender."""

import pickle

import pysyncobj.pickle
import pytest

from cluster.consensus import messages
from tests.cluster.members import get, written
from tests.cluster.tables import Counter, increment
from tests.support.polling import eventually

FRAGMENT = {"transmission": "finish", "data": pickle.dumps((b"", 1, 1))}
"""PySyncObj sends a large entry in these fields, and unpickles it."""


@pytest.fixture
def unpickle_calls(monkeypatch):
    """Record each call, because a Raft thread's exception does not reach the test."""
    calls = []
    for module in (pickle, pysyncobj.pickle):
        for name in ("load", "loads"):
            monkeypatch.setattr(module, name, calls.append)
    return calls


def test_the_decoder_drops_the_fields_that_pysyncobj_unpickles():
    message = {"type": "append_entries", "term": 1, "commit_index": 1, "prevLogIdx": 1}
    assert messages.decode(messages.encode(message | FRAGMENT)) == message


async def test_a_cluster_unpickles_nothing_that_members_send(unpickle_calls, members, monkeypatch):
    encode, sent = messages.encode, set()

    def encode_with_fragment(message):
        sent.add("snapshot" if message.get("serialized") else message["type"])
        return encode(message | FRAGMENT)

    monkeypatch.setattr(messages, "encode", encode_with_fragment)
    a, b, c = await members.three()
    address = c.address
    await c.close()
    for node in (a, a, b, b):  # Two snapshots truncate a log, so c needs a snapshot.
        await written(node, increment, "counter")
        await node.snapshot()
    c = await members.open("c", bind=address)
    await eventually(lambda: get(c, Counter, "counter") == Counter(name="counter", value=4))
    await a.close()
    await members.leader(b, c)
    assert await written(c, increment, "counter") == 5
    assert {"append_entries", "apply_command", "request_vote", "snapshot"} <= sent
    assert unpickle_calls == []
