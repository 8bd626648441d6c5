"""Publisher patterns, project patterns and an organization's rules wait for every member."""

import json

from tests.support.members import start
from tests.support.node import ROOT
from tests.upgrade import releases
from tests.upgrade.rolling import install, wait_for_migration

COMMANDS = (
    "publisher add acme/* --claim repository=acme/libraries",
    "publisher add project:acme/* --claim repository=acme/libraries",
    "key create locks --org acme --permission project:acme/*",
)


@releases.previous
def test_the_controls_wait_for_every_member(tmp_path, release):
    members = start(tmp_path, 2, root=releases.check_out(release), CLUSTER_EXPECT="2")
    try:
        members.wait_until_healthy()
        new, old = members
        old.create_user("mara")
        old.create_organization("acme", admin="mara")
        key = old.create_key("mara", "api")
        old.command("rules", "deny", "acme/earlier")

        def block(name):
            body, headers = (
                json.dumps({"pattern": name}).encode(),
                {"Content-Type": "application/json"},
            )
            return new.request("POST", "/api/orgs/acme/rules", key=key, body=body, headers=headers)

        install([new], ROOT)
        members.wait_until_healthy()
        for line in COMMANDS:
            assert f"hub2 runs {releases.PREVIOUS_VERSION}" in new.try_command(*line.split()).stderr
        assert block("core").status == 409
        install([old], ROOT)
        members.wait_until_healthy()
        wait_for_migration(members)
        for line in COMMANDS:
            new.command(*line.split())
        assert [block(name).status for name in ("core", "earlier")] == [201, 403]
    finally:
        members.stop()
