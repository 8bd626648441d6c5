"""Commands for the cluster, backups, storage and the audit log."""
