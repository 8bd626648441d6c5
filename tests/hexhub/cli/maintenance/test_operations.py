"""Commands that operators use in scripts: draining, cluster status, the configuration check."""

import pytest

from tests.hexhub.cli.commands import operated, run


async def statuses(node):
    paths = ("/health/live", "/health/read", "/health/ready", "/api/packages")
    return [(await node.hub.nobody.get(path)).status for path in paths]


async def test_a_drained_node_fails_its_health_checks_but_serves(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        assert "remains the leader" in (await node("cluster", "drain")).out
        assert await statuses(node) == [200, 503, 503, 200]
        assert "is drained" in (await node("cluster", "status")).out
        await node("cluster", "undrain")
        assert await statuses(node) == [200] * 4


@pytest.mark.socket_only("a former member cannot authenticate callers")
async def test_a_former_member_serves_only_monitoring_and_commands(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        node.hub.hub.node.former_member = True
        assert await statuses(node) == [200, 503, 503, 503]
        status = await node("cluster", "status")
        assert (status.code, "hexhub cluster init" in status.out) == (6, True)


async def test_a_replica_that_cannot_rejoin_leaves_the_balancer(tmp_path, monkeypatch, transport):
    async with operated(tmp_path, transport) as node:
        refusal = "a member named replica1 already exists"
        monkeypatch.setattr(type(node.hub.hub.node), "rejoin_refusal", refusal)
        assert await statuses(node) == [200, 503, 503, 200]
        assert f"cannot rejoin: {refusal}" in (await node("cluster", "status")).out


def test_config_check_warns_about_an_upstream_without_a_public_key(tmp_path):
    environ = {"DATA_DIR": str(tmp_path)}
    assert run("config", "check", environ=environ).err == ""
    output = run("config", "check", environ=environ | {"UPSTREAM_URL": "https://hub.invalid"})
    assert (output.code, "hexhub mirror key" in output.err) == (0, True)
