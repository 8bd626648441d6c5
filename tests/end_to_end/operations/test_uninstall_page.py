"""The installation guide's commands remove what the production page installs."""

import pytest

from tests.end_to_end.support.production_install import hub as hub, section, shared as shared

pytestmark = [pytest.mark.subject("operations"), pytest.mark.timeout(900)]

FIND = "find /etc /opt /usr/local /var/lib /var/backups -maxdepth 3 -name 'hexhub*' -prune"


def test_uninstalling_leaves_only_the_backups(hub):
    program, data = section("install.md", "## Uninstall HexHub")

    hub.run(program)
    assert hub.try_run("curl -sS localhost:4000/health/live").code == 7
    hub.run("test -d /var/lib/hexhub/cluster -a -f /etc/hexhub/passphrase")

    hub.run(data)
    assert hub.run(FIND).stdout.split() == ["/var/backups/hexhub"]
    assert hub.run("find /var/backups/hexhub ! -user root").stdout == ""
    assert hub.run("getent passwd hexhub || getent group hexhub || true").stdout == ""
