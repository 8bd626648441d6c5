"""The lookup of one member's name never waits for another's."""

import asyncio
import socket
import threading

import pytest

from cluster.transport import host_names
from tests.support.polling import eventually


@pytest.fixture
def hanging(monkeypatch):
    """The lookups of the name `dead`. Each hangs until the test ends, or sets its event."""
    lookups, resolve = [], socket.getaddrinfo

    def getaddrinfo(host, port, **options):
        if host == "dead":
            lookups.append(ended := threading.Event())
            ended.wait()
        return resolve("127.0.0.1", port, **options)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.setattr(host_names, "_latest", {})
    yield lookups
    for each in lookups:
        each.set()


async def address_of(host):
    return (await host_names.resolve(host, 5000))[0][4]


async def test_abandoned_lookups_of_a_dead_member_delay_no_other(hanging, monkeypatch):
    monkeypatch.setattr(host_names, "SHARE_SECONDS", -1)
    for _ in range(40):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(address_of("dead"), 0.001)
    assert await address_of("alive") == ("127.0.0.1", 5000)


async def test_concurrent_callers_share_a_lookup_that_outlives_their_timeouts(hanging, monkeypatch):
    monkeypatch.setattr(host_names, "SHARE_SECONDS", 3600)
    impatient, *others = (asyncio.create_task(address_of("dead")) for _ in range(50))
    (lookup,) = await eventually(lambda: hanging)
    impatient.cancel()
    await asyncio.wait([impatient])
    lookup.set()
    assert set(await asyncio.gather(*others)) == {("127.0.0.1", 5000)}


async def test_a_result_is_not_cached(hanging):
    for count in (1, 2):
        task = asyncio.create_task(address_of("dead"))
        await eventually(lambda count=count: len(hanging) == count)
        hanging[-1].set()
        await task


async def test_a_malformed_name_is_an_os_error():
    with pytest.raises(OSError, match="not a valid host name"):
        await address_of("hub..example")
