"""The SSO requirement during a rolling upgrade from 0.9.0, which would not enforce it."""

from datetime import timedelta

from tests.ports import free_port
from tests.support.members import start
from tests.support.polling import until
from tests.support.shared_clock import SharedClock
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade


def test_the_requirement_is_refused_until_every_member_enforces_it(tmp_path):
    clock = SharedClock(tmp_path / "clock")
    sso = {"HEXHUB_OIDC_ISSUER": f"http://127.0.0.1:{free_port()}", "HEXHUB_OIDC_CLIENT_ID": "hub"}
    members = start(tmp_path, 3, root=releases.check_out(releases.V0_9_0), **sso)
    try:
        members.wait_until_healthy()
        first, second, old = members
        old.operator("POST", "/users", name="mara", email="mara@example.org")
        key = old.operator("POST", "/keys", user="mara", name="laptop")["secret"]

        def statuses():
            return {node.request("GET", "/api/users/me", key=key).status for node in members}

        for node in members:
            node.environment |= clock.settings
        upgrade(first, members)
        upgrade(second, members)
        refused = first.try_command("sso", "require", "1d")
        assert (refused.code != 0, f"{old.name} runs 0.9.0" in refused.stderr) == (True, True)

        upgrade(old, members)
        until(lambda: first.try_command("sso", "require", "1d").code == 0, "the migration")
        assert statuses() == {200}
        clock.advance(timedelta(days=1))
        until(lambda: statuses() == {403}, statuses)
        second.command("sso", "exempt", "mara")
        assert statuses() == {200}
    finally:
        members.stop()
