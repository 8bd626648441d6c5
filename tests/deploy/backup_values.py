"""Backup values for the Kubernetes procedures."""

from __future__ import annotations

BACKUPS = {
    "settings": {"HEXHUB_BACKUP_DIR": "/backups"},
    "secrets": {"settings": {"HEXHUB_BACKUP_PASSPHRASE": "a passphrase for backups"}},
    "extraVolumes": [{"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}}],
    "extraVolumeMounts": [{"name": "backups", "mountPath": "/backups"}],
}
