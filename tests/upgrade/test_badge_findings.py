"""The migration deletes the findings that 0.12.0 stored for a README's badge."""

import re

from tests.end_to_end.support.person import Person
from tests.support.members import start
from tests.support.node import PASSWORD
from tests.support.packages import tarball
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration


def test_only_the_finding_of_a_real_key_remains(tmp_path):
    root = releases.check_out(releases.V0_12_0)
    members = start(tmp_path, 1, root=root, HEXHUB_README_PICTURES="false")
    try:
        members.wait_until_healthy()
        (node,) = members
        node.create_user("mara")
        node.create_organization("acme", "mara")
        key = node.create_key("mara", "api")
        node.command("org", "publishing", "acme", "--secret-scan", "off")
        node.must_publish(tarball("core", "1.0.0", {"a": b"a"}), key, "acme")
        mara = Person(node)
        mara.sign_in("mara", PASSWORD)
        page = mara.submit(mara.get("/packages/acme/core"), "/follow/acme/core", kind="badge")
        files = {"README.md": re.search(rb"badge.svg\?key=\w+", page.body)[0], "env": key.encode()}
        node.must_publish(tarball("core", "1.1.0", files), key, "acme")
        node.command("package", "scan", "--all")

        def found():
            path = "/api/repos/acme/packages/core/releases/1.1.0/secrets"
            return {each["key"] for each in node.request("GET", path, key=key).json()["findings"]}

        assert found() == {"user:mara/badge-acme-core", "user:mara/test"}
        upgrade(node, members)
        wait_for_migration(members)
        assert found() == {"user:mara/test"}
    finally:
        members.stop()
