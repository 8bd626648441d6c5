"""The download history survives a rolling upgrade."""

from contextlib import ExitStack

from tests.hexhub.packages import package
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade


@releases.previous
def test_downloads_during_a_rolling_upgrade_are_listed_after_it(tmp_path, release):
    with ExitStack() as stack:
        members = start(
            tmp_path, 3, root=releases.check_out(release), HEXHUB_README_PICTURES="false"
        )
        stack.callback(members.stop)
        members.wait_until_healthy()
        new, second, last = members
        upgrade(new, members)
        new.create_user("mara")
        key = new.create_key("mara", "api", name="laptop")
        new.must_publish(package("acorn"), key)
        assert new.request("GET", "/tarballs/acorn-1.0.0.tar", key=key).status == 200
        upgrade(second, members)
        upgrade(last, members)
        (row,) = until(
            lambda: last.operator("GET", "/downloads?user=mara&key=laptop")["downloads"],
            "the download is listed",
        )
        assert row["package"] == "acorn"
