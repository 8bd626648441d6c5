"""The disaster recovery drills, with the commands of docs/operations/backup.md."""

import re
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from tests.end_to_end.support.minio import BUCKET, PASSWORD, USER, Minio
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.stalling_proxy import StallingProxy
from tests.end_to_end.support.traffic import package, sha256
from tests.support import members
from tests.support.node import ROOT
from tests.support.polling import PATIENCE_S, until

pytestmark = pytest.mark.subject("storage")


def manual(heading, folder, without=None):
    """The lines of a section's code blocks, with the test's bucket and directory.

    Blocks that contain `without` are for the other type of backup.
    """
    page = (ROOT / "docs/operations/backup.md").read_text("utf-8")
    level, rest = re.search(rf"^(#+) {heading}\n(.*)", page, flags=re.M | re.S).groups()
    section = re.split(rf"^#{{2,{len(level)}}} ", rest, flags=re.M)[0]
    blocks = re.findall(r"^```\w+\n(.*?)^```", section, flags=re.M | re.S)
    code = "".join(block for block in blocks if without is None or without not in block)
    return code.replace("hexhub-backups", BUCKET).replace("/etc/hexhub", str(folder)).splitlines()


def follow(node, lines, others=()):
    """Run the lines on `node`. The stopped `others` start together with it."""
    for line in lines:
        if line == "systemctl start hexhub":
            with ThreadPoolExecutor() as pool:
                list(pool.map(members.MemberNode.start, (*others, node)))
            until(lambda: node.request("GET", "/health/ready").status == 200, "a ready node")
        elif line == "systemctl stop hexhub":
            assert node.stop() == 0
        else:
            node.command(*line.removeprefix("hexhub ").split())


def developer(home, node, key, pem):
    mix = Mix(home, {"HEX_API_URL": f"{node.url}/api", "HEX_API_KEY": key})
    trust = ("--public-key", str(pem))
    mix.run(home, "hex.repo", "set", "hexpm", "--url", f"{node.url}/repo", *trust)
    mix.run(home, "hex.organization", "auth", "acme", "--key", key)
    return mix


@pytest.mark.mix
def test_a_lock_file_installs_after_the_loss_of_all_nodes_and_their_storage(tmp_path):
    """Three nodes and their storage server are deleted during a backup to a second MinIO."""
    site, interrupted = tmp_path / "site", package("interrupted")
    site.mkdir()
    (tmp_path / "passphrase").write_text("correct horse battery\n")
    with ExitStack() as stack:
        storage, vault = Minio(site / "storage"), Minio(tmp_path / "vault")
        for server in (storage, vault):
            server.start()
            stack.callback(server.stop)
        proxy = stack.enter_context(StallingProxy(vault.port, sha256(interrupted).hex().encode()))
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        stack.callback(proxy.shutdown)
        settings = dict(line.split("=") for line in manual("Configure backups", tmp_path)) | {
            "HEXHUB_README_PICTURES": "false",
            "HEXHUB_BACKUP_S3_ENDPOINT": f"http://127.0.0.1:{proxy.server_address[1]}",
            "HEXHUB_BACKUP_S3_ACCESS_KEY_ID": USER,
            "HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY": PASSWORD,
        }
        cluster = members.start(site, 3, **settings, **storage.settings)
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        node = cluster.leader
        others = cluster.others(node)
        until(
            lambda: (node.operator("GET", "/backups")["latest_result"] or {}).get("file"),
            "the first scheduled backup",
        )

        node.create_user("mara")
        node.create_organization("acme", "mara")
        key, pem = node.create_key("mara", "api", "repositories"), tmp_path / "hub.pem"
        pem.write_text(node.public_key())
        mix = developer(tmp_path / "before", node, key, pem)
        for name, *options in (["outer"], ["inner", "--organization", "acme"]):
            mix.run(write_project(tmp_path, name, "1.0.0"), "hex.publish", "--yes", *options)
        deps = '[{:outer, "~> 1.0"}, {:inner, "~> 1.0", organization: "acme"}]'
        project = write_project(tmp_path, "app", "0.1.0", deps)
        mix.run(project, "deps.get")
        lock = (project / "mix.lock").read_bytes()
        follow(others[0], manual("Create, list and verify backups", tmp_path))

        node.must_publish(package("uploaded"), key)
        node.must_publish(interrupted, key)
        with ThreadPoolExecutor() as pool:
            running = pool.submit(node.try_command, "backup", "run")
            try:
                assert proxy.stalled.wait(PATIENCE_S)
                until(lambda: sha256(package("uploaded")) in vault.checksums(), "a partial upload")
                assert f"running on {node.name}" in others[1].try_command("backup", "run").stderr
            finally:
                for each in cluster:
                    each.kill()
            assert running.result().code != 0
        storage.stop()
        shutil.rmtree(site)

        for folder in ("storage", *(f"{each.name}/home" for each in cluster)):
            (site / folder).mkdir(parents=True)
        storage.start()
        assert storage.checksums() == set()
        for each in cluster:  # the root secret was lost with the machines
            each.environment["SECRET_KEY_BASE"] = "n" * 64
        stop, *steps = manual(
            "Disaster recovery: restore a backup on a new server", tmp_path, without="hub.tar.gz"
        )
        assert stop == "systemctl stop hexhub"  # the nodes are dead already
        follow(node, steps, others)
        cluster.wait_until_healthy()

        shutil.rmtree(project / "deps")
        mix = developer(tmp_path / "after", others[0], key, pem)
        mix.run(project, "deps.get", "--check-locked")
        assert (project / "mix.lock").read_bytes() == lock
        assert {path.parent.name for path in project.glob("deps/*/mix.exs")} == {"inner", "outer"}
        assert node.request("GET", "/api/packages/uploaded").status == 404
        assert sha256(package("uploaded")) not in vault.checksums()
        others[1].must_publish(package("afterwards"), key)
        follow(others[1], manual("Create, list and verify backups", tmp_path))
        assert sha256(package("afterwards")) in vault.checksums()
        metrics = others[1].request("GET", "/metrics").body.decode()
        assert re.search(r"^hexhub_backup_written_bytes_total [1-9]", metrics, flags=re.M)
        assert "hexhub_backup_prune_failures_total 0.0" in metrics


def test_nodes_that_formed_an_empty_hub_join_the_restored_one(tmp_path):
    (tmp_path / "passphrase").write_text("correct horse battery\n")
    backups, acorn = tmp_path / "backups", package("acorn")
    cluster = members.start(
        tmp_path,
        3,
        HEXHUB_README_PICTURES="false",
        STORAGE_PATH=str(tmp_path / "storage"),
        HEXHUB_BACKUP_DIR=str(backups),
        HEXHUB_BACKUP_PASSPHRASE_FILE=str(tmp_path / "passphrase"),
    )
    try:
        cluster.wait_until_healthy()
        node = cluster.leader
        node.create_user("mara")
        key, fingerprint = node.create_key("mara", "api"), node.fingerprint()
        node.must_publish(acorn, key)
        node.command("backup", "run")
        files = set(backups.glob("*.tar.gz"))

        for each in cluster:
            each.kill()
            shutil.rmtree(each.environment["DATA_DIR"])
        with ThreadPoolExecutor() as pool:
            list(pool.map(members.MemberNode.start, cluster))
        cluster.wait_until_healthy()
        until(lambda: "backup restore" in node.try_command("cluster", "status").stdout, "unjoined")
        starts = node.log_text().count('"event": "listening"')
        node.create_user("admin")  # as the settings of many hubs do
        until(lambda: node.log_text().count('"event": "listening"') > starts, "the hub reopens")
        until(lambda: b"backup restore" in node.request("GET", "/health").body, "advice")
        assert node.try_command("takeover").code == node.try_command("backup", "run").code == 5
        assert set(backups.glob("*.tar.gz")) == files

        steps = manual(
            "Disaster recovery: restore a backup on a new server", tmp_path, without="s3://"
        )
        follow(node, [line.replace("/backup/hub.tar.gz", str(backups)) for line in steps])

        until(lambda: node.healthy_among(3), "the other nodes have joined")
        cluster.wait_until_healthy()
        for each in cluster:
            assert each.fingerprint() == fingerprint
            assert each.request("GET", "/tarballs/acorn-1.0.0.tar").body == acorn
            each.command("backup", "run")
            each.command("storage", "sweep")
            each.command("doctor")
        cluster.others(node)[0].must_publish(package("birch"), key)
    finally:
        cluster.stop()
