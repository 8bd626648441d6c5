"""Watches for backups that are another hub's, expire too early, or do not restore."""

from hexhub.backup import InvalidBackup, catalog
from hexhub.backup.archive import read
from hexhub.backup.incremental import manifest

KEEP = 2


class BackupHistory:
    def __init__(self, folder, keep, owners, restore):
        self._folder = folder
        self._keep = keep
        self._seen = set()
        self._oldest_protected = ""
        self._owners = owners
        self._restore = restore

    def names(self, *, incomplete=False):
        """The relative paths of the complete (or all) backups, oldest first."""
        entries = catalog.list_directory(self._folder)
        return sorted(each.path for each in entries if each.complete or incomplete)

    def cluster_of(self, name):
        """The ID of the cluster that created a backup, or None if the file has just expired."""
        if name.endswith(catalog.MANIFEST_SUFFIX):  # none expires within a day
            return manifest.decode(name, (self._folder / name).read_bytes()).header.cluster
        try:
            return read.read_header(self._folder / name)[0].cluster
        except InvalidBackup:
            if (self._folder / name).exists():
                raise
            return None

    def created_by(self, cluster):
        return {name for name in self.names() if self.cluster_of(name) == cluster}

    def check(self):
        """Assert that only owners back up, complete backups restore, and the newest are retained."""
        names = self.names(incomplete=True)
        # The last file may be about to get its final name.
        pending = [each for each in names[-1:] if catalog.INCOMPLETE in each]
        for name in set(names) - self._seen:
            assert self.cluster_of(name) in {*self._owners, None}, f"another hub created {name}"
            if catalog.INCOMPLETE not in name:
                self._restore(self._folder / name)
        self._seen.update(set(names).difference(pending))
        known = sorted(self._seen.union(pending))
        complete = [each for each in known if catalog.INCOMPLETE not in each]
        protected = {
            each for each in known[-self._keep :] + complete[-1:] if each >= self._oldest_protected
        }
        lost = protected - set(names)
        assert not lost, f"the retention policy should have retained {sorted(lost)}"

    def release_older(self):
        """Let all but the newest backup expire: competing owners each prefer their own files."""
        self._oldest_protected = self.names()[-1]


class BackupHistories:
    """The history of each backup directory of a site."""

    def __init__(self, restore):
        self._restore = restore
        self._histories = {}
        self.owners = set()
        """The IDs of the clusters that have owned a directory."""

    def watch(self, folder, keep=KEEP):
        self._histories[folder] = BackupHistory(folder, keep, self.owners, self._restore)

    def newest(self):
        """The path of the newest complete backup, or None."""
        paths = [
            folder / name for folder, each in self._histories.items() for name in each.names()[-1:]
        ]
        return max(paths, key=lambda path: (path.name, path.stat().st_mtime_ns), default=None)

    def created_by(self, cluster):
        return {name for each in self._histories.values() for name in each.created_by(cluster)}

    def check(self):
        for each in self._histories.values():
            each.check()

    def release_older(self):
        for each in self._histories.values():
            each.release_older()
