"""Watches the backup directory for backups of other hubs, and for files that expire too early."""

from hexhub.backup import InvalidBackup, catalog, read

KEEP = 2


class BackupHistory:
    def __init__(self, folder):
        self._folder = folder
        self._seen = set()
        self._oldest_protected = ""
        self.owners = set()
        """The IDs of the clusters that have owned the directory."""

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
        """Assert that only owners created backups, and that the newest `KEEP` still exist."""
        names = self.names()
        for name in set(names) - self._seen:
            assert self.cluster_of(name) in {*self.owners, None}, f"another hub created {name}"
        self._seen.update(names)
        protected = {each for each in sorted(self._seen)[-KEEP:] if each >= self._oldest_protected}
        lost = protected - set(names)
        assert not lost, f"the retention policy should have retained {sorted(lost)}"

    def release_older(self):
        """Let all but the newest backup expire: competing owners each prefer their own files."""
        self._oldest_protected = self.names()[-1]
