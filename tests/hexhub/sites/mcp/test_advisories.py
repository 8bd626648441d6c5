"""The `package` tool reports the upstream's advisories, as the package page does."""

from __future__ import annotations

import pytest

from tests.hexhub.domain.catalog.stored_advisories import put
from tests.hexhub.formats.advisories.osv_records import advisory


@pytest.mark.extended
@pytest.mark.parametrize("outdated_import", [False, True])
async def test_upstream_advisories_are_reported(pair, outdated_import):
    await pair.publish("acorn", "1.0.0")
    await put(pair.upstream, advisory())
    if outdated_import:
        narrower = {"package": {"ecosystem": "Hex", "name": "acorn"}, "versions": ["0.9.0"]}
        await put(pair.hub, advisory(affected=[narrower]))
    params = {"name": "package", "arguments": {"package": "acorn"}}
    response = await pair.hub.nobody.post(
        "/mcp", {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
    )
    text = response.value["result"]["content"][0]["text"]
    assert "- 1.0.0 (EEF-CVE-2026-0001: " in text
    assert "Warning: 1.0.0 is affected by EEF-CVE-2026-0001." in text
