"""/admin/backups behind a round-robin proxy, with a backup directory per node."""

import itertools
import json
from contextlib import contextmanager

import pytest

from tests.end_to_end.support.person import Person
from tests.support import members
from tests.support.node import PASSWORD, ROOT
from tests.support.polling import until

pytestmark = pytest.mark.subject("storage")

PAGE = "/admin/backups"


class RoundRobin:
    def __init__(self, nodes):
        self._nodes = itertools.cycle(nodes)

    def request(self, *arguments, **options):
        return next(self._nodes).request(*arguments, **options)


@contextmanager
def backed_up_cluster(folder, root=ROOT):
    own = {f"hub{n}": {"HEXHUB_BACKUP_DIR": str(folder / f"backups-hub{n}")} for n in (1, 2, 3)}
    cluster = members.start(folder, 3, own=own, root=root, HEXHUB_README_PICTURES="false")
    try:
        cluster.wait_until_healthy()
        leader = cluster.leader
        leader.operator(
            "POST", "/users", name="ada", email="ada@example.org", admin=True, password=PASSWORD
        )
        until(lambda: leader.try_command("backup", "run").code == 0, "a backup")
        yield cluster, leader
    finally:
        for each in cluster:
            each.kill()


def sign_in(nodes):
    person = Person(RoundRobin(nodes))
    person.sign_in("ada", PASSWORD)
    return person


def test_every_node_serves_the_latest_backup_until_its_member_fails(tmp_path):
    with backed_up_cluster(tmp_path) as (cluster, holder):
        file = max((tmp_path / f"backups-{holder.name}").glob("*.tar.gz"))
        person, survivor = sign_in(cluster), sign_in(cluster.others(holder))
        for _ in cluster:  # four requests, so each pass starts on another node
            page = person.get(PAGE)
            assert f"stored on {holder.name}" in page.body.decode()
            assert person.submit(page, f"{PAGE}/download").body == file.read_bytes()
            assert b"Verify a backup" in person.submit(page, f"{PAGE}/verify").body
            until(lambda: b"running</span>" not in jobs_table(survivor), "the verification")
        records = map(json.loads, holder.command("audit", "export").splitlines())
        downloads = [each["params"] for each in records if each["action"] == "backup.download"]
        assert downloads == [{"about": file.name, "node": holder.name}] * 3

        page = survivor.get(PAGE)
        holder.kill()

        def is_explained():
            response = survivor.submit(page, f"{PAGE}/download")
            assert response.status == 503
            return f"{holder.name} is unreachable" in response.body.decode()

        until(is_explained, "the refusal names the member")


def jobs_table(person):
    return person.get("/admin/jobs").body.partition(b"</table>")[0]
