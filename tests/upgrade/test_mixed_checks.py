"""The gate, retention and hub.yaml while one member still runs an earlier release."""

import json

from tests.support.locks import mix_lock
from tests.support.members import start
from tests.upgrade import releases
from tests.upgrade.api_requests import send
from tests.upgrade.rolling import upgrade
from tests.upgrade.write import fill

PROJECT = "/api/orgs/acme/projects/shop"
ACCEPTED = f"{PROJECT}/accepted-advisories/ACME-1"
ADVISORY = {
    "id": "ACME-1",
    "modified": "2026-01-01T00:00:00Z",
    "affected": [{"package": {"ecosystem": "Hex", "name": "decimal"}, "versions": ["1.0.0"]}],
}
KEEP_ALL = "organizations: {acme: {packages: {inner: {retention: {only: none}}}}}\n"


def upload(node, key, *more):
    lock = mix_lock({"decimal": "1.0.0", "acme/inner": "1.0.0"}, *more)
    return node.request("PUT", f"{PROJECT}/lock?fail=high", key=key, body=lock).status


@releases.previous
def test_members_share_projects_advisories_and_policies(tmp_path, release):
    root = releases.check_out(release)
    members = start(tmp_path, 2, root=root, CLUSTER_EXPECT="2")
    file = tmp_path / "input"
    try:
        members.wait_until_healthy()
        new, old = members
        fill(old)
        key = old.create_key("mara", "api")
        upgrade(new, members)

        file.write_text(json.dumps(ADVISORY))
        new.command("advisory", "import", str(file))
        vendor = '"paid": {:hex, :paid, "1.0.0", "", [:mix], [], "some-vendor"}'
        for writer, reader, more in ((old, new, ()), (new, old, (vendor,))):
            assert upload(writer, key, *more) == 422
            assert send(reader, key, "GET", PROJECT)["worst"] == "high"
            assert len(send(reader, key, "GET", f"{PROJECT}/sbom")["components"]) == 2 + len(more)

        file.write_text(KEEP_ALL + "reserved_names: [first_*]")
        new.command("apply", "-f", str(file))
        retention = "/api/repos/acme/packages/inner/retention"
        assert send(old, key, "GET", retention)["rules"]["only"] == "none"
        file.write_text("reserved_names: [second_*]")
        old.command("apply", "-f", str(file), "--prune")
        rules = send(old, key, "GET", retention)["rules"]
        assert rules is None

        terms = {"reason": "Not reachable", "expires_on": "2999-01-01"}
        send(new, key, "PUT", ACCEPTED, terms)
        assert upload(old, key) == 200
    finally:
        members.stop()
