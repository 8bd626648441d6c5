"""Web forms in a cluster with members of the previous release."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from copy import copy

from tests.end_to_end.support.person import Person
from tests.support.members import start
from tests.support.node import PASSWORD
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration

KEYS, PROFILE, USERS = "/dashboard/keys", "/dashboard/profile", "/admin/users"


def through(node, person):
    """Return the same browser, with its requests sent to `node`."""
    moved = copy(person)
    moved._node = node
    return moved


def state_of(person, name):
    row = person.get(f"{USERS}?q={name}").body.decode().partition("<tbody>")[2]
    found = re.search(r'badge bad">(\w+)<', row)
    return found[1] if found else "active"


@releases.previous
def test_forms_cross_releases(tmp_path, release):
    with ExitStack() as stack:
        members = start(
            tmp_path, 3, root=releases.check_out(release), HEXHUB_README_PICTURES="false"
        )
        stack.callback(members.stop)
        members.wait_until_healthy()
        first, second, third = members
        for name in ("mara", "tomas"):
            third.create_user(name)
        third.operator(
            "POST", "/users", name="ada", email="ada@example.org", admin=True, password=PASSWORD
        )
        for node in (first, second):
            upgrade(node, members)
        old = Person(third)
        old.sign_in("ada", PASSWORD)
        new, other = through(first, old), through(second, old)

        for source, target, name in ((old, new, "from_old"), (new, old, "from_new")):
            assert target.submit(source.get("/orgs"), "/orgs", name=name).status == 200
            assert source.get(f"/orgs/{name}").status == 200

        for source, name in ((old, "laptop"), (new, "desktop")):
            page = source.get(KEYS)
            shown = new.submit(page, KEYS, name=name, api="read")
            assert shown.status == 200
            assert other.submit(page, KEYS, name=name, api="read").body == shown.body

        # A repeat that loses the race is forwarded as it was sent, not with its merged fields.
        for number in range(10):
            page = new.get("/dashboard")
            with ThreadPoolExecutor() as pool:
                sent = [
                    pool.submit(each.submit, page, PROFILE, full_name=f"Ada {number}")
                    for each in (new, other)
                ]
            assert [each.result().status for each in sent] == [200, 200]
        assert first.command("audit", "export").count('"user.update"') == 10

        new.submit(new.get(USERS), f"{USERS}/tomas/suspend")
        assert state_of(new, "tomas") == "suspended"
        old.submit(old.get(USERS), f"{USERS}/tomas/resume")
        assert state_of(new, "tomas") == "active"
        new.submit(new.get(USERS), f"{USERS}/tomas/suspend")
        third.command("user", "disable", "tomas")
        assert state_of(new, "tomas") == "disabled"
        new.submit(new.get(USERS), f"{USERS}/mara/suspend")

        backup = str(tmp_path / "backup.tar")
        third.command("backup", "create", backup, "--without-secrets")
        third.command("backup", "verify", backup)
        for path in (USERS, "/admin/audit", "/admin"):
            assert old.get(path).status == 200
        upgrade(third, members)
        wait_for_migration(members)
        assert state_of(old, "mara") == "suspended"
        assert old.submit(page, PROFILE, full_name="Ada 9").status == 200
        for node in members:
            assert "Traceback" not in node.log_text()
