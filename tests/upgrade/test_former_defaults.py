"""The dry run and `doctor` name the changed defaults that a hub relies on, and no others."""

import asyncio

import pytest

from hexhub.formats.network import ip_addresses
from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.packages import package
from tests.hexhub.services.mail.servers import mail_server
from tests.support.node import ROOT, RunningNode
from tests.support.source_registry import PEM
from tests.upgrade import releases
from tests.upgrade.dry_runs import dry_run

REMEDIES = (
    "hexhub package public allow",
    "hexhub key revoke",
    "HEXHUB_ANONYMOUS_READ=true",
    "HEXHUB_BACKUP_PASSPHRASE_FILE",
)


def detected(node):
    """The dry run's output before the notes, which it prints for every hub."""
    return dry_run(node).partition("\nactions for ")[0]


def named(text):
    return {each for each in REMEDIES if each in text}


@pytest.mark.parametrize("is_affected", [True, False])
def test_each_action_is_named_with_its_remedy(tmp_path, is_affected):
    settings = {}
    if is_affected:
        (tmp_path / "backups").mkdir()
        settings["HEXHUB_BACKUP_DIR"] = str(tmp_path / "backups")
    node = RunningNode(tmp_path, settings, releases.check_out(releases.V0_11_0))
    try:
        node.create_user("mara")
        key = node.create_key("mara", "api")
        node.must_publish(package("oak", text=key if is_affected else ""), key)
        if not is_affected:
            node.command("quota", "set", "hexpm", "--packages", "0")
        assert node.stop() == 0
        if is_affected:
            (tmp_path / "upstream.pem").write_bytes(PEM)
            node.environment |= mirroring("http://127.0.0.1:9", tmp_path / "upstream.pem")
            node.environment["UPSTREAM_AUTH_KEY"] = "key"
        node.root = ROOT
        expected = set(REMEDIES) if is_affected else set()
        assert named(detected(node)) == expected
        node.restart()
        node.operator("GET", "/public-packages")
        assert named(node.try_command("doctor").stdout) == expected
    finally:
        node.stop()


async def test_the_dry_run_names_a_relay_without_starttls(tmp_path, monkeypatch):
    node = RunningNode(tmp_path, {})
    assert node.stop() == 0
    monkeypatch.setattr(ip_addresses, "is_loopback", lambda host: False)
    async with mail_server(password="secret") as relay:
        for option, is_named in (("", True), ("?tls=no", False)):
            node.environment["HEXHUB_SMTP_URL"] = (
                f"smtp://hub:secret@127.0.0.1:{relay.port}{option}"
            )
            assert ("?tls=no" in await asyncio.to_thread(detected, node)) == is_named
    assert (relay.logins, relay.messages) == ([True], [])
