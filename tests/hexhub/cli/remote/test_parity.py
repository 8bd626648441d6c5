"""Compares the transports for commands whose own tests use only the control socket."""

import pytest

from tests.hexhub import grants
from tests.hexhub.cli import commands
from tests.hexhub.packages import package

EXIT_CODES = {
    "package approve acme/core 1.0.0": 0,
    "package reject acme/core 2.0.0 --reason broken": 0,
    "package staged": 0,
    "package allow acme/plug": 0,
    "package allowed": 0,
    "package disallow acme/plug": 0,
    "package reserved": 0,
    "publisher list acme/core": 0,
    "rules license allow MIT": 0,
    "user admin mara": 0,
    "user sign-out mara": 0,
    "user two-factor-off mara": 0,
    "storage sweep --dry-run": 0,
    "storage claim --dry-run": 0,
    "storage verify --deep": 0,
    "cluster restart-plan": 0,
    "client remove missing": 3,
    "issuer remove missing": 3,
    "issuer test missing": 3,
    "retention restore acme/core 9.0.0": 3,
    "user unlink missing": 3,
    "user verify-email missing": 3,
    "mirror list": 5,
}


@pytest.mark.release
@pytest.mark.socket_only("selects both transports itself")
async def test_output_and_exit_codes_are_equal(tmp_path, monkeypatch):
    outputs = {}
    for transport in ("socket", "http"):
        monkeypatch.setattr(commands, "TRANSPORT", transport)
        async with commands.operated(tmp_path / transport) as node:
            mara = await node.hub.user("mara")
            await node.hub.user("nora")
            await node.hub.organization("acme", mara, nora="admin")
            await grants.second_factor(node.hub, "mara")
            assert (await node("org", "publishing", "acme", "--approvals", "1")).code == 0
            for version in ("1.0.0", "2.0.0"):
                await mara.publish(package("core", version), repository="acme")
            outputs[transport] = {line: await node(*line.split()) for line in EXIT_CODES}
    assert outputs["http"] == outputs["socket"]
    assert {line: output.code for line, output in outputs["http"].items()} == EXIT_CODES
