"""An expired replica may only be partitioned, so commands still warn about it."""

from unittest.mock import patch

from tests.hexhub.cli.commands import operated


async def test_a_signing_key_rotation_lists_an_expired_replica(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        with patch.object(node.hub.hub.node, "expired_replicas", return_value=("replica1",)):
            rotated = await node("signing-key", "rotate", "--yes")
    assert "use the old key until they reconnect: replica1\n" in rotated.out
