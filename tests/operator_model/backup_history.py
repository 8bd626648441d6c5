"""Watches the backup directory for backups of other hubs, and for files that expire too early."""

from hexhub.backup import InvalidBackup, catalog, read

KEEP = 2


class BackupHistory:
    def __init__(self, folder, keep, owners):
        self._folder = folder
        self._keep = keep
        self._seen = set()
        self._oldest_protected = ""
        self._owners = owners

    def names(self):
        """The complete backups, oldest first."""
        names = (path.name for path in self._folder.iterdir())
        entries = (catalog.parse_name(name, catalog.ARCHIVE_SUFFIX) for name in names)
        return sorted(each.name for each in entries if each and each.complete)

    def cluster_of(self, name):
        """The ID of the cluster that created a backup, or None if the file has just expired."""
        try:
            return read.read_header(self._folder / name)[0].cluster
        except InvalidBackup:
            if (self._folder / name).exists():
                raise
            return None

    def created_by(self, cluster):
        return {name for name in self.names() if self.cluster_of(name) == cluster}

    def check(self):
        """Assert that only owners created backups, and that the newest `keep` still exist."""
        names = self.names()
        for name in set(names) - self._seen:
            assert self.cluster_of(name) in {*self._owners, None}, f"another hub created {name}"
        self._seen.update(names)
        protected = {
            each for each in sorted(self._seen)[-self._keep :] if each >= self._oldest_protected
        }
        lost = protected - set(names)
        assert not lost, f"the retention policy should have retained {sorted(lost)}"

    def release_older(self):
        """Let all but the newest backup expire: competing owners each prefer their own files."""
        self._oldest_protected = self.names()[-1]


class BackupHistories:
    """The history of each backup directory of a site."""

    def __init__(self):
        self._histories = {}
        self.owners = set()
        """The IDs of the clusters that have owned a directory."""

    def watch(self, folder, keep=KEEP):
        folder.mkdir()
        self._histories[folder] = BackupHistory(folder, keep, self.owners)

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
