"""The description of a failed connection, which clients print during an outage."""

import socket
from unittest.mock import AsyncMock

import aiohttp
import pytest

from hexhub.mirror.client.retries import Retryable
from tests.ports import free_port


async def describe_failure(url, resolver=None):
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(resolver=resolver)) as session:
        with pytest.raises(aiohttp.ClientError) as raised:
            await session.get(url)
    return str(Retryable.from_error(raised.value))


async def test_a_refused_connection_names_the_address_and_the_reason():
    address = f"127.0.0.1:{free_port()}"
    text = await describe_failure(f"http://{address}/names")
    assert text == f"cannot connect to {address} (Connection refused)"


async def test_a_failed_lookup_has_the_resolvers_reason():
    resolver = AsyncMock()
    resolver.resolve.side_effect = socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    text = await describe_failure("https://upstream.example/names", resolver)
    assert text == "cannot connect to upstream.example:443 (Name or service not known)"
