"""A second hub without releases, whose data is a key or a rule and its cached files."""

import shutil

from hexhub.backup import catalog
from tests.hexhub.storage.decay import decay
from tests.operator_model.backup_history import KEEP
from tests.operator_model.data_steps import (
    TAKE_OVER,
    return_to_snapshot,
    take_snapshot,
    while_stopped,
)
from tests.operator_model.disk_steps import filled, try_backup
from tests.operator_model.ledger import checksum
from tests.operator_model.membership_steps import succeed
from tests.operator_model.site import PATIENCE_S, USER
from tests.support import hex_upstream
from tests.support.issuer import issuing_beside as on_thread
from tests.support.polling import until

PACKAGES = ("corrupted", "evicted")


def operate_mirror(site, random):
    """Run a mirror through a corrupt file, a full volume, a rollback and its loss, in any order."""
    with on_thread(hex_upstream.serving) as upstream, site.publisher.paused():
        mirror = Mirror(site, upstream, has_key=random.random() < 0.5)
        events = [mirror.corrupt_file, mirror.fill_storage, mirror.roll_back, mirror.lose]
        mirror.check()
        for event in random.sample(events, len(events)):
            event()
            mirror.check()
        mirror.node.erase()


def _path(name):
    return f"/tarballs/{name}-1.0.0.tar"


class Mirror:
    def __init__(self, site, upstream, *, has_key):
        self._site, self._upstream = site, upstream
        for name in (*PACKAGES, "denied"):
            upstream.publish(name, "1.0.0")
        self._storage = site.add_volume(site.folder / f"storage-{len(site.machines)}")
        self._backups = site.folder / f"mirror-backups-{len(site.machines)}"
        self._restored = set()
        self.node = site.start_machine(
            "mirror",
            CLUSTER_NODES=None,
            CLUSTER_DISCOVERY_TYPE="nodes",
            STORAGE_TYPE="local",
            STORAGE_PATH=str(self._storage),
            HEXHUB_BACKUP_DIR=str(self._backups),
            HEXHUB_BACKUP_KEEP=str(KEEP),
            **{name.upper(): value for name, value in upstream.settings(site.folder).items()},
        )
        self._fingerprint, self._key = self.node.fingerprint(), None
        if has_key:
            self.node.create_user(USER)
            self._key = self.node.create_key(USER, "api")
        else:
            succeed(self.node, "rules", "deny", "denied")

    def check(self):
        """Assert that this is still the same hub, that it backs up, and that its backups restore."""
        node = self.node
        assert node.fingerprint() == self._fingerprint
        if self._key:
            assert node.status("/api/users/me", self._key) == 200
        else:
            assert node.status(_path("denied")) == 403
        for name in PACKAGES:
            assert node.request("GET", _path(name)).body == self._upstream.files[_path(name)]
        self._back_up()

    def _back_up(self):
        output = try_backup(self.node)
        assert output.code == 0, output
        for entry in set(catalog.list_directory(self._backups)) - self._restored:
            if entry.complete:
                self._site.check_restores(self._backups / entry.path)
                self._restored.add(entry)

    def _file(self, name):
        path = self.node.object_path(checksum(self._upstream.files[_path(name)]))
        until(path.exists, "the file is cached")
        return path

    def corrupt_file(self):
        decay(self._file("corrupted"))
        self._back_up()
        succeed(self.node, "storage", "verify", "--deep", "--repair")

    def fill_storage(self):
        if not self._storage.is_mount():
            return
        path = self._file("evicted")
        with filled(self._storage):
            assert self.node.operator("GET", "/storage/status")["caching_paused"]
            succeed(self.node, "mirror", "evict", "evicted")
            self.node.operator("POST", "/storage/sweep", older_than_s=0)
            assert not path.exists()

    def roll_back(self):
        while_stopped([self.node], take_snapshot)
        self._back_up()
        while_stopped([self.node], return_to_snapshot)
        assert self.node.try_command("backup", "run").code == 5
        succeed(self.node, *TAKE_OVER)

    def lose(self):
        """The replacement backs itself up before the saved backups are copied to it."""
        self.node.erase()
        for each in self._storage.iterdir():
            shutil.rmtree(each)
        offsite = self._backups.rename(self._backups.with_suffix(".offsite"))
        self.node.start()
        until(lambda: try_backup(self.node).code == 0, "the replacement's backup", PATIENCE_S)
        self.node.erase()
        markers = shutil.ignore_patterns(".*")
        shutil.copytree(offsite, self._backups, ignore=markers, dirs_exist_ok=True)
        self.node.command("backup", "restore", str(self._backups))
        self.node.start()
        succeed(self.node, *TAKE_OVER)
