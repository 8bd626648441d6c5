"""SSO blocks after an upgrade from 0.10.0, which has no lasting blocks."""

from datetime import timedelta

from tests.ports import free_port
from tests.support.members import start
from tests.support.polling import until
from tests.support.shared_clock import SharedClock
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade_stopped


def test_the_upgrade_readmits_nobody(tmp_path):
    clock = SharedClock(tmp_path / "clock")
    sso = {"HEXHUB_OIDC_ISSUER": f"http://127.0.0.1:{free_port()}", "HEXHUB_OIDC_CLIENT_ID": "hub"}
    root = releases.check_out(releases.V0_10_0)
    members = start(tmp_path, 3, root=root, **sso, **clock.settings)
    try:
        members.wait_until_healthy()
        first, second, old = members
        assert "HexHub 0.10.0 is running" in old.log_text()
        old.operator("POST", "/users", name="mara", email="mara@example.org")
        key = old.operator("POST", "/keys", user="mara", name="laptop")["secret"]

        def statuses():
            return {node.request("GET", "/api/users/me", key=key).status for node in members}

        old.operator("POST", "/sso/require", duration="1d")
        clock.advance(timedelta(days=1))
        until(lambda: statuses() == {403}, statuses)
        upgrade_stopped(members)
        assert "blocked since" in first.try_command("user", "list").stdout
        assert statuses() == {403}
        assert "mara" in second.try_command("sso", "require", "off").stderr
        assert statuses() == {200}
    finally:
        members.stop()
