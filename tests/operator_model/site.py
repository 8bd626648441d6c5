"""The machines of one hub, the membership that the operator expects, and the invariants."""

import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from tests.end_to_end.support.disks import in_memory
from tests.end_to_end.support.minio import Minio
from tests.operator_model import front
from tests.operator_model.backup_history import KEEP, BackupHistories
from tests.operator_model.ledger import (
    ORGANIZATION,
    UNREACHABLE,
    Ledger,
    Publisher,
    checksum,
    tarball_path,
)
from tests.ports import free_ports
from tests.support.members import MemberNode
from tests.support.polling import until

PATIENCE_S = 60.0
NAMES = [f"hub{number}" for number in range(1, 7)]
INITIAL_RELEASES = 30
DOWNLOADS_AT_ONCE = 8
"""A member that lacks the objects fetches each one over a slowed connection."""
USER = "mara"
VOLUME_MEGABYTES = 64


class Machine(MemberNode):
    """A node with slow object transfers, and the usual wait for a write to become visible."""

    show_seconds = 0.0
    prepare = "tests.operator_model.slow_transfer"
    program = ("-c", f"import {prepare} as m, hexhub.cli as c; m.install(); c.main()")

    process = None

    def __init__(self, folder, name, settings):
        """Configure the node without starting it. A setting of None is omitted."""
        self._is_configured = False
        super().__init__(folder, name, {k: v for k, v in settings.items() if v is not None})
        self._is_configured = True

    def _start(self):
        if self._is_configured:
            super()._start()

    def kill(self):
        if self.process:
            super().kill()

    @property
    def runs(self):
        return self.process is not None and super().runs

    def cluster_id(self):
        return self.operator("GET", "/cluster")["cluster"]

    @property
    def data(self):
        return Path(self.environment["DATA_DIR"])

    @property
    def address(self):
        return f"{self.name}@127.0.0.1:{self.environment['CLUSTER_PORT']}"

    def object_path(self, digest):
        return Path(self.environment.get("STORAGE_PATH", self.data / "storage"), digest[:2], digest)

    def stores(self, digest):
        return self.object_path(digest).exists()

    def status(self, path, key=None):
        """The response's status, or 0 if the node does not respond."""
        try:
            return self.request("GET", path, key=key).status
        except UNREACHABLE:
            return 0

    def erase(self):
        self.kill()
        shutil.rmtree(self.data)


class Site:
    """All machines have equal settings, and share one backup directory."""

    shares_backups = True
    member_list = None
    """The CLUSTER_JOIN of every voter, if they have the same one."""

    def __init__(self, folder, *, with_bucket, backup_type="archive"):
        self.is_incremental = backup_type == "incremental"
        self.folder = folder
        self.passphrase = folder / "passphrase"
        self.passphrase.write_text("correct horse battery\n")
        self.passphrase_option = ("--passphrase-file", str(self.passphrase))
        self._stack = ExitStack()
        self._restorer = Machine(folder / "restorer", "restorer", {})
        self.history = BackupHistories(self.check_restores)
        self.history.watch(self.add_volume(folder / "backups"))
        self.bucket = Minio(folder / "minio") if with_bucket else None
        if self.bucket:
            self.bucket.start()
        self._cluster_ports = dict(zip(NAMES, free_ports(len(NAMES)), strict=True))
        self._http_ports = dict(zip(NAMES, free_ports(len(NAMES)), strict=True))
        listed = [f"{name}@127.0.0.1:{port}" for name, port in self._cluster_ports.items()]
        self.settings = (self.bucket.settings if self.bucket else {}) | {
            "STORAGE_TYPE": "local",
            "HEXHUB_README_PICTURES": "false",
            "BEHIND_PROXY": "127.0.0.1",
            "CLUSTER_NODES": ",".join(listed),  # the manual requires it behind a load balancer
            "RATE_LIMITS": "false",
            "HEXHUB_BACKUP_DIR": str(folder / "backups"),
            "HEXHUB_BACKUP_TYPE": backup_type,
            "HEXHUB_BACKUP_KEEP": str(KEEP),
            "HEXHUB_BACKUP_PASSPHRASE_FILE": str(self.passphrase),
        }
        self._strict_fronts = {}
        self.machines = []
        """Every node that was ever started."""
        self.voters, self.replicas, self.departed = [], [], []
        self.ledger = Ledger()
        self.backed_up = None
        """The writes that the latest backup must contain."""
        self.publisher = Publisher(self)

    def open(self):
        """Start a single node that has some history, and nginx for the addresses of all names."""
        first = self.start_machine()
        self.voters.append(first)
        first.create_user(USER)
        first.create_organization(ORGANIZATION, USER)
        self.key = first.create_key(USER, "api", "repositories")
        for _ in range(INITIAL_RELEASES):
            assert self.publisher.publish(first)
        self.public_key = first.request("GET", "/public_key", key=self.key).body
        self.history.owners.add(first.cluster_id())
        until(self.history.newest, "the first scheduled backup", PATIENCE_S)
        self.history.check()
        self.front = self._stack.enter_context(
            front.running("nginx", first, self._http_ports.values(), self.folder / "nginx")
        )
        self.publisher.start()

    def close(self):
        for machine in self.machines:
            machine.kill()
        self.publisher.stop()
        self._stack.close()
        if self.bucket:
            self.bucket.stop()

    def add_volume(self, folder):
        """Create a directory. For root, it is a small volume that a step can fill."""
        if os.geteuid() == 0:
            return self._stack.enter_context(in_memory(folder, VOLUME_MEGABYTES))
        folder.mkdir()
        return folder

    def check_restores(self, archive):
        """Assert that a complete backup restores on a new machine, with every hosted object."""
        try:
            copy = (
                archive
                if self.is_incremental
                else shutil.copy(archive, self.folder / "restored.tar.gz")
            )
        except FileNotFoundError:  # it has just expired
            return
        result = json.loads(self._restorer.command("backup", "restore", str(copy), "--json"))
        assert result["tables_only"] or not result["missing"], f"{archive} lacks objects"
        self._restorer.erase()

    def start_machine(self, name=None, **settings):
        """Start an empty node, by default under the first unused name."""
        machine = self.add_machine(name or self.unused_names()[0], **settings)
        machine.start()
        return machine

    def add_machine(self, name, **settings):
        """Configure a node. Each name in `NAMES` has a fixed address behind nginx."""
        folder = self.folder / f"{len(self.machines)}-{name}"
        if name in NAMES:
            settings["PORT"] = str(self._http_ports[name])
            settings["CLUSTER_PORT"] = str(self._cluster_ports[name])
        self.machines.append(Machine(folder, name, self.settings | settings))
        return self.machines[-1]

    @property
    def backups(self):
        """The directory with the newest backup."""
        return self.history.newest().parents[1 if self.is_incremental else 0]

    def unused_names(self):
        used = {each.name for each in self.members + self.departed}
        return [name for name in NAMES if name not in used]

    @property
    def members(self):
        return self.voters + self.replicas

    def live(self, among=None):
        return [each for each in (self.members if among is None else among) if each.runs]

    def has_quorum(self, voters):
        return len(self.live(voters)) > len(voters) // 2

    def wait_until_ready(self):
        """Wait until every running member is ready and reports the expected membership."""
        expected = {each.name: each in self.replicas for each in self.members}
        running = {each.name for each in self.live()}

        def is_ready(node):
            members = node.state().get("members", [])
            return (
                {each["name"]: each["replica"] for each in members} == expected
                and {each["name"] for each in members if each["reachable"]} == running
                and node.status("/health/ready") == 200
            )

        for node in self.live():
            try:
                until(lambda node=node: is_ready(node), f"{node.name} is ready", PATIENCE_S)
            except AssertionError as error:
                raise AssertionError(f"{error} among {expected}: {node.state()}") from None

    def check(self, *, everywhere=False):
        """Assert the invariants.

        A download makes a node fetch a missing object, which would hide a lack of copies from the
        next step. Each release is therefore requested from a member that stores it, if one does.
        """
        self._check_revocations()
        self.wait_until_ready()
        nodes, downloads = self.live(), []
        for number, (name, digest) in enumerate(self.ledger.copy().releases.items()):
            holders = [each for each in self.live(self.voters) if each.stores(digest)] or nodes
            sources = nodes if everywhere else [holders[number % len(holders)]]
            downloads += [(node, name, digest) for node in sources]
        with ThreadPoolExecutor(DOWNLOADS_AT_ONCE if everywhere else 1) as pool:
            list(pool.map(lambda each: self._check_download(*each), downloads))
        releases = self.publish_everywhere()
        self.check_front(releases)
        self.check_answers(download=True, publish=True)
        if everywhere:
            for name, digest in releases.items():
                assert checksum(self.front.read(tarball_path(name), self.key)) == digest
        if self.settings["STORAGE_TYPE"] == "s3":
            stored = {each.hex() for each in self.bucket.checksums()}
            lost = [name for name, digest in releases.items() if digest not in stored]
            assert not lost, f"the bucket has lost {lost}"
        self.history.check()
        self._check_revocations()
        assert self.publisher.errors == []

    def publish_everywhere(self):
        """Publish through nginx, and download from every member. Returns the releases up to it."""
        releases = self.ledger.copy().releases
        name = until(lambda: self.publisher.publish(self.front), "a publish succeeds", PATIENCE_S)
        releases[name] = self.ledger.releases[name]
        for node in self.live():
            self._check_download(node, name, releases[name])
        return releases

    def publish_unread(self):
        """Publish a release that no node has in memory, so that its download needs the storage."""
        name = until(lambda: self.publisher.publish(self.front), "a publish succeeds", PATIENCE_S)
        self.voters[0].command("cluster", "status", "--wait")
        return name

    def check_answers(self, *, download, publish, replicas=None, release="pkg0"):
        """Assert that each member reports what its clients observe, and that this is expected.

        The voters' clients use HAProxy, and a replica's use its own URL.
        """
        expected = {"voters": (download, publish), "replicas": replicas or (download, publish)}
        seen = {}

        def observe(target):
            status = target.request("GET", tarball_path(release), key=self.key).status
            return status == 200, bool(self.publisher.publish(target))

        def agree():
            seen["voters", "client"] = observe(balancer)
            for node in self.live():
                pool, state = "replicas" if node in self.replicas else "voters", node.state()
                seen[pool, node.name] = state.get("can_download"), state.get("can_publish")
                if node in self.replicas:
                    seen[pool, f"client of {node.name}"] = observe(node)
            return all(answers == expected[pool] for (pool, _), answers in seen.items())

        balancer = self._front_of_voters()
        until(agree, lambda: f"the answers are {expected}: {seen}", PATIENCE_S)

    def _front_of_voters(self):
        """Return HAProxy for every address but the replicas'. nginx would hide a drained cluster."""
        replicas = {each.name for each in self.replicas}
        ports = tuple(port for name, port in self._http_ports.items() if name not in replicas)
        if ports not in self._strict_fronts:
            folder = self.folder / f"haproxy-{len(self._strict_fronts)}"
            running = front.running("haproxy", self.live(self.voters)[0], ports, folder)
            self._strict_fronts[ports] = self._stack.enter_context(running)
        return self._strict_fronts[ports]

    def check_front(self, releases):
        """Assert that clients reach only this hub. Every member must have applied `releases`."""
        self.front.check(self.key, self.public_key, releases)

    def _check_download(self, node, name, digest):
        def download():
            response = node.request("GET", tarball_path(name), key=self.key)
            assert response.status != 500
            return response.status == 200 and response.body

        content = until(download, f"{node.name} serves the acknowledged {name}", PATIENCE_S)
        assert checksum(content) == digest

    def _check_revocations(self):
        for node in self.live():
            for key in self.ledger.revoked_keys:
                status = node.status(tarball_path("pkg0"), key)
                assert status not in (200, 500), f"{node.name} returns {status} to a revoked key"
