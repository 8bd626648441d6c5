"""`hexhub check` waits for the hub's rate limit, which has no Retry-After header."""

import pytest

from hexhub.cli.common import http_client
from tests.hexhub.cli.commands import operated
from tests.support.locks import mix_lock


@pytest.mark.parametrize("is_reset", [True, False])
async def test_check_waits_for_the_rate_limit(tmp_path, monkeypatch, is_reset):
    def wait_on_the_hubs_clock(status, headers):
        delays.append(requested_delay_s(status, headers))
        node.hub.clock.advance(61 * is_reset)
        return 0

    delays, requested_delay_s = [], http_client.requested_delay_s
    (lock := tmp_path / "mix.lock").write_bytes(mix_lock({}))
    monkeypatch.setattr(http_client, "requested_delay_s", wait_on_the_hubs_clock)
    # Behind a proxy, local requests are not exempt.
    async with operated(tmp_path, rate_limits="ip=1", behind_proxy="127.0.0.1") as node:
        node.hub.clock.stop()
        for _ in range(2):
            done = await node(
                "check",
                str(lock),
                HEX_API_URL=f"{node.hub.url}/api",
            )
    assert (done.code, "rate limited by" in done.err) == (0 if is_reset else 6, True)
    assert all(0 <= each <= http_client.RATE_LIMIT_WAIT_MAX_S for each in delays)
