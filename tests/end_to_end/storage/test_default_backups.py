"""With the fewest settings, a hub survives the loss of everything except its backup destination."""

import asyncio
import shutil

import pytest

from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.restores import bucket as bucket, offline, restore
from tests.hexhub.packages import docs
from tests.hexhub.storage import buckets
from tests.ports import free_ports
from tests.support.node import RunningNode
from tests.support.packages import Requirement, mix_project, tarball
from tests.support.polling import until

pytestmark = pytest.mark.subject("storage")


def start(folder, settings):
    folder.mkdir(exist_ok=True)
    return RunningNode(folder, settings)


def create_organization(node):
    node.create_user("mara")
    node.create_organization("acme", "mara")
    return node.create_key("mara", "api", "repositories")


def publish(node, key):
    for name, needs in (("core", {}), ("web", {"core": Requirement("~> 1.0")})):
        body = tarball(name, "1.0.0", mix_project(name, "1.0.0"), requirements=needs)
        node.must_publish(body, key, "acme")
    path = "/api/repos/acme/packages/core/releases/1.0.0/docs"
    assert node.request("POST", path, key=key, body=docs()).status == 201


def install(folder, node, key, pem, lock=None):
    """Fetch with empty caches, and return the lock file."""
    project = write_project(folder, "shop", "1.0.0", '[{:web, "~> 1.0", repo: "acme"}]')
    (project / "hub.pem").write_text(pem)
    if lock:
        (project / "mix.lock").write_text(lock)
    mix = Mix(folder / "home", hex_clients.require("oldest").environment)
    add = f"mix hex.repo add acme {node.url}/repos/acme --public-key hub.pem --auth-key {key}"
    mix.shell(project, f"{add}\nmix deps.get")
    assert (project / "deps/core/mix.exs").exists()
    assert node.request("GET", "/repos/acme/docs/core-1.0.0.tar.gz", key=key).body == docs()
    return (project / "mix.lock").read_text()


def test_a_first_start_without_a_passphrase_is_refused_and_writes_nothing(tmp_path):
    settings = {"HEXHUB_BACKUP_DIR": str(tmp_path / "backups"), "PORT": str(free_ports(1)[0])}
    refused = offline(tmp_path / "data", "serve", UPSTREAM_ENABLED="false", **settings)
    assert (refused.code, "HEXHUB_BACKUP_PASSPHRASE_FILE" in refused.stderr) == (1, True)
    assert not list(tmp_path.iterdir())


def test_an_existing_hub_without_a_passphrase_backs_up_and_reports_a_problem(tmp_path):
    node = start(tmp_path, {})
    try:
        assert node.stop() == 0
        node.environment["HEXHUB_BACKUP_DIR"] = str(tmp_path / "backups")
        node.restart()
        until(lambda: node.try_command("backup", "run").code == 0, "a backup")
        report = node.try_command("doctor")
        assert (report.code, "set HEXHUB_BACKUP_PASSPHRASE_FILE" in report.text) == (1, True)
    finally:
        assert node.stop() == 0


@pytest.mark.mix
@pytest.mark.parametrize("storage", ["local", "s3", "hybrid"])
def test_mix_installs_from_a_restored_hub_and_from_extracted_packages(tmp_path, request, storage):
    backups, phrase = tmp_path / "backups", tmp_path / "passphrase"
    phrase.write_text("correct horse battery\n")
    settings = {"HEXHUB_BACKUP_DIR": str(backups), "HEXHUB_BACKUP_PASSPHRASE_FILE": str(phrase)}
    if storage != "local":
        settings |= {**request.getfixturevalue("bucket"), "STORAGE_TYPE": storage}
    node = start(tmp_path / "old", settings)
    try:
        key, pem = create_organization(node), node.public_key()
        publish(node, key)
        lock = install(tmp_path / "before", node, key, pem)
        node.command("backup", "run")
    finally:
        assert node.stop() == 0
    shutil.rmtree(tmp_path / "old")
    if storage != "local":
        server = f"http://{settings['AWS_S3_HOST']}:{settings['AWS_S3_PORT']}"
        settings["S3_BUCKET"] = asyncio.run(buckets.make_bucket(server)).name

    restore(backups, phrase, tmp_path / "restored/data", **settings)
    node = start(tmp_path / "restored", settings)
    try:
        assert install(tmp_path / "after", node, key, pem, lock) == lock
    finally:
        assert node.stop() == 0

    phrase.unlink()
    extracted = offline(tmp_path / "none", "backup", "extract", str(backups), str(tmp_path / "out"))
    assert extracted.code == 0, extracted
    node = start(tmp_path / "new", {})
    try:
        key, registry = create_organization(node), str(tmp_path / "out/repos/acme")
        node.command("import", "static", registry, "--repository", "acme", "--user", "mara")
        assert install(tmp_path / "imported", node, key, node.public_key(), lock) == lock
    finally:
        assert node.stop() == 0
