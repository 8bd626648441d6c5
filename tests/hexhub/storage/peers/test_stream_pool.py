"""Retries after a failure on an idle stream."""

from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from hexhub.storage.peers.stream_pool import StreamPool


@pytest.mark.parametrize(
    ("error", "retry_timeout", "is_retried"),
    [(ConnectionResetError, False, True), (TimeoutError, True, True), (TimeoutError, False, False)],
)
async def test_a_timeout_is_retried_only_on_request(error, retry_timeout, is_retried):
    def meet(name, service):
        return nullcontext((SimpleNamespace(name=name), None, None))

    pool = StreamPool(SimpleNamespace(meet=meet), "objects")
    exchange = AsyncMock(side_effect=["first", error, "second"])
    await pool.run_exchange("b", exchange)
    with nullcontext() if is_retried else pytest.raises(error):
        assert await pool.run_exchange("b", exchange, retry_timeout=retry_timeout) == "second"
