"""The production page's backup disk, under the unit's own bind mount of that directory."""

import pytest

from tests.deploy.manual import blocks
from tests.deploy.systemd.installation import PRODUCTION, image as image, machines as machines
from tests.end_to_end.support.production_install import shared as shared
from tests.support.polling import until

pytestmark = pytest.mark.long


def test_the_hub_serves_without_its_backup_disk(machines):
    machine = machines[0]
    (mount,) = blocks("operations/production.md", "Use a backup disk")
    machine.run(f"{PRODUCTION}hexhub backup run")
    on_root_disk = machine.run("ls -R /var/backups/hexhub").stdout
    machine.run(f"echo 'disk /var/backups/hexhub tmpfs noauto,mode=755' >> /etc/fstab\n{mount}")
    machine.run("hexhub doctor; cp -a /var/backups/hexhub /srv/disk")

    machine.reboot()
    machine.run("hexhub health ready --wait 60")
    until(lambda: "is not mounted" in machine.try_run("hexhub doctor").stdout, "doctor reports it")
    assert "is not mounted" in machine.try_run("hexhub backup run").stderr
    assert machine.run("ls -R /var/backups/hexhub").stdout == on_root_disk

    # The disk arrives after the service has started.
    machine.run(
        "mount -t tmpfs disk /mnt; cp -a /srv/disk/. /mnt; mount --bind /mnt /var/backups/hexhub\n"
        "hexhub backup run"
    )
    assert machine.run("ls /mnt/manifests").stdout != machine.run("ls /srv/disk/manifests").stdout
