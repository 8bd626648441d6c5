"""Limited keys work during a rolling upgrade."""

from tests.hexhub.packages import package
from tests.support.members import start
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration

CREATE = ("key", "create", "limited", "--org", "acme", "--preset")
PRESETS = (("publish-only",), ("fetch-packages", "--package", "core"))


def check_preset(creator, other, preset):
    key = creator.command(*CREATE, *preset).strip()
    assert other.request("GET", "/repos/acme/packages/core", key=key).status == 200


@releases.previous
def test_both_releases_enforce_limited_keys(tmp_path, release):
    members = start(tmp_path, 2, root=releases.check_out(release), HEXHUB_README_PICTURES="false")
    try:
        members.wait_until_healthy()
        first, last = members.nodes
        first.create_user("mara")
        first.create_organization("acme", admin="mara")
        first.must_publish(package("core"), first.create_key("mara", "api"), organization="acme")
        upgrade(first, members)
        for preset in PRESETS:
            check_preset(first, last, preset)

        upgrade(last, members)
        wait_for_migration(members)
        for preset in PRESETS:
            check_preset(first, last, preset)
    finally:
        members.stop()
