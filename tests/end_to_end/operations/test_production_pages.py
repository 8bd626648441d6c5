"""Runs the production, backup, rotation and offline installation pages verbatim, from a wheel.

Every block runs in a new root shell without settings. Only `pip wheel` uses the package index.
"""

from __future__ import annotations

import re

import pytest

from tests.deploy.manual import blocks
from tests.end_to_end.support.backup_page import archive_blocks
from tests.end_to_end.support.production_install import (
    CA,
    NO_UPSTREAM,
    assert_serves,
    hub as hub,
    installation,
    section,
    shared as shared,
    whole_page,
)
from tests.support.debian_machine import HOST, debian_machine

pytestmark = [
    pytest.mark.subject("operations", "storage"),
    pytest.mark.timeout(900),
]  # the fixtures install packages


def assert_private_files(machine, *more):
    folders = " ".join(("/var/lib/hexhub", *more))
    assert machine.run(f"find {folders} ! -user hexhub").stdout == ""
    assert machine.run("find /etc/hexhub -type f -perm /o=rwx").stdout == ""


def anonymous_status(machine):
    return machine.run("curl -so /dev/null -w '%{http_code}' localhost:4000/repo/names").stdout


def test_production_takes_at_most_ten_commands():
    install = "".join(installation())
    assert len(install.splitlines()) <= 10
    assert not re.search(r"[;&|]|\$\(", install)


def test_the_production_page_installs_a_hub_with_backups(hub):
    assert f"https://{HOST}/" in hub.installed.stdout  # the link for the password
    assert "hexhub: target" not in hub.installed.stderr  # the machine has no other node
    settings = hub.run("cat /etc/hexhub/hexhub.toml").stdout
    assert (settings.count(" = "), settings.count("anonymous_read")) == (7, 1), settings
    certified = f"curl -sfo /dev/null --cacert {CA} https://{HOST}/health/ready"
    hub.run(f"until {certified}; do sleep 0.2; done")
    assert_serves(hub, hub.key, f"--cacert {CA} https://{HOST}")
    assert anonymous_status(hub) in ("401", "403", "404")
    assert hub.run("curl -so /dev/null -w '%{http_code}' localhost:4000/metrics").stdout == "401"
    refusal = hub.run(
        "KEY=$(hexhub key create public --user mara)\n"
        'curl -sS -H "Authorization: $KEY" -H "Content-Type: application/octet-stream" '
        "--data-binary @public.tar localhost:4000/api/publish"
    )
    assert "only private packages" in refusal.stdout
    *_, drill, doctor = hub.reports
    assert "acme" in drill
    assert "0 damaged" in drill
    assert "none are scheduled" not in doctor
    printed = "".join([hub.installed.stdout, hub.installed.stderr, *hub.reports])
    assert not re.search(r"(?i)\b(warn(ing)?|error)\b", printed), printed
    assert f"URL='https://{HOST}'" in hub.run("hexhub doctor client").stdout
    hub.run("until ls /var/backups/hexhub/manifests/hexhub-*Z.json; do sleep 0.2; done")
    verify = "hexhub backup verify /var/backups/hexhub --passphrase-file /etc/hexhub/passphrase"
    assert "secrets encrypted" in hub.run(verify).stdout
    assert_private_files(hub, "/var/backups/hexhub")


def test_the_rotation_page_replaces_the_root_secret(hub):
    previous = hub.run("cat /var/lib/hexhub/secret").stdout
    rotate, *_ = whole_page("secret-rotation.md")
    (repair,) = blocks("operations/secret-rotation.md", "Repair values that cannot be decrypted")
    printed = hub.run(rotate).text + hub.run(repair).text
    secret = hub.run("cat /var/lib/hexhub/secret").stdout
    assert secret == hub.run("cat /etc/hexhub/new-secret").stdout
    assert previous == hub.run("cat /etc/hexhub/previous-secret").stdout != secret
    assert secret.strip() not in printed + hub.run("cat /run/units/hexhub.log").stdout
    assert_serves(hub, hub.key)
    assert_private_files(hub)


def test_rotation_resumes_on_a_stopped_service_whose_secret_root_owns(hub):
    rotate, generate, *_ = whole_page("secret-rotation.md")
    hub.run(
        "install -g hexhub -m 640 /var/lib/hexhub/secret /etc/hexhub/secret\n"
        "echo SECRET_KEY_BASE_FILE=/etc/hexhub/secret >> /etc/hexhub/hexhub.env\n"
        f"systemctl stop hexhub\n{generate}mv /root/root-secret /etc/hexhub/pending-secret"
    )
    pending = hub.run("cat /etc/hexhub/pending-secret").stdout
    hub.run(rotate)
    assert hub.run("cat /etc/hexhub/secret").stdout == pending
    assert hub.run("stat -c '%U %G %a' /etc/hexhub/secret").stdout == "root hexhub 640\n"
    assert_serves(hub, hub.key)
    hub.run(
        "cat /etc/hexhub/secret > /var/lib/hexhub/secret; rm /etc/hexhub/secret\n"
        "sed -i /^SECRET_KEY_BASE_FILE=/d /etc/hexhub/hexhub.env"
    )


def test_the_backup_page_backs_up_and_restores_the_hub(hub):
    fingerprint = hub.run("hexhub public-key --fingerprint").stdout
    create, *recover = archive_blocks()
    hub.run(f"rm -rf /backup\n{create}hexhub org create later --admin mara")
    outputs = [hub.run(block) for block in recover]
    assert "warning" not in outputs[0].stderr
    assert fingerprint in outputs[1].stdout
    assert "later" not in hub.run("hexhub org list").stdout
    assert_serves(hub, hub.key)
    assert anonymous_status(hub) in ("401", "403", "404")
    hub.run("ls /var/lib/hexhub/replaced-*/cluster")
    assert_private_files(hub)


def test_a_file_that_the_service_cannot_read_is_reported(hub):
    hub.run("chmod 600 /etc/hexhub/passphrase")
    refused = hub.try_run("hexhub config check")
    assert refused.code == 1
    assert "cannot read /etc/hexhub/passphrase" in refused.stderr
    hub.run(re.findall("`(.*)`", refused.stderr)[0] + "\nhexhub config check")


def test_the_advice_for_a_new_backup_directory_updates_the_unit(hub):
    refused = hub.try_run(
        "echo HEXHUB_BACKUP_DIR=/srv/backups >> /etc/hexhub/hexhub.env; hexhub config check"
    )
    hub.run("sed -i /^HEXHUB_BACKUP_DIR=/d /etc/hexhub/hexhub.env")
    assert "cannot write to /srv/backups" in refused.stderr
    assert refused.stderr.rstrip().endswith("&& hexhub service install`")


def test_installing_again_changes_no_setting(hub):
    before = hub.run("cat /etc/hexhub/*").stdout
    refused = hub.try_run("hexhub service install --url https://other.example.com")
    assert (refused.code, "edit /etc/hexhub/hexhub.toml" in refused.stderr) == (5, True)
    hub.run(f"hexhub service install --no-start --url https://{HOST}")
    assert hub.run("cat /etc/hexhub/*").stdout == before


def test_installing_again_follows_a_changed_port(hub):
    hub.run("echo PORT=4100 >> /etc/hexhub/hexhub.env; hexhub service install")
    assert_serves(hub, hub.key, "localhost:4100")
    hub.run("sed -i /^PORT=/d /etc/hexhub/hexhub.env; hexhub service install")


def test_an_installation_that_the_service_cannot_read_is_refused(hub):
    refused = hub.try_run("chmod 750 /opt/hexhub; hexhub service install --no-start")
    assert (refused.code, "cannot read this installation" in refused.stderr) == (1, True)
    hub.run(re.findall("`(.*)`", refused.stderr)[0])


def test_other_users_cannot_read_the_settings(hub):
    nobody = "cd /; HOME=/tmp setpriv --reuid=65534 --regid=65534 --clear-groups hexhub"
    refused = hub.try_run(f"{nobody} user list")
    assert (refused.code, "sudo" in refused.stderr) == (6, True)
    hub.run("printf %064d 0 > /tmp/new-secret; chmod 644 /tmp/new-secret")
    refused = hub.try_run(f"{nobody} secret rotate --to-file /tmp/new-secret --yes")
    assert (refused.code, "sudo" in refused.stderr) == (6, True)
    assert "sudo" in hub.run(f"{nobody} config show").stderr
    hub.run(f"{nobody} health ready")


def test_service_user_can_run_commands_in_a_private_directory_of_root(hub):
    user = "HOME=/var/lib/hexhub setpriv --reuid=hexhub --regid=hexhub --clear-groups"
    assert "mara" in hub.run(f'cd "$(mktemp -d)"; {user} hexhub user list').stdout


def test_an_offline_installation_restores_a_backup_on_a_new_machine(hub, shared, tmp_path):
    """The new machine has other storage settings, and lacks `anonymous_read = false`."""
    passphrase = "--passphrase-file /etc/hexhub/passphrase"
    hub.run(f"hexhub backup create hub.tar.gz {passphrase}; cp /etc/hexhub/passphrase .")
    with debian_machine(tmp_path, shared) as machine:
        machine.run("printf '[install]\\ncompile = false\\n' > /etc/pip.conf")
        machine.run(section("install.md", "## Offline installation")[1])
        machine.run(
            f"{NO_UPSTREAM}printf 'STORAGE_PATH=/srv/hub/objects\\nPORT=4100\\n' >> /etc/hexhub/hexhub.env\n"
            "install -m 600 passphrase /etc/hexhub; install -D hub.tar.gz /backup/hub.tar.gz\n"
            "/opt/hexhub/bin/hexhub service install --no-start\n"
            "rm -r /var/lib/hexhub /srv/hub /etc/hexhub/hexhub.toml; hexhub config init"
        )
        _, *recover = archive_blocks()
        outputs = [machine.run(block) for block in recover]
        assert "ANONYMOUS_READ remains false, as at backup time" in outputs[0].stderr
        assert "is open, which allows more than token" in outputs[0].stderr
        assert_serves(machine, hub.key, "localhost:4100")
        assert_private_files(machine, "/srv/hub/objects")
        assert machine.run("ls -A /run/home").stdout.split() in ([], [".cache"])
