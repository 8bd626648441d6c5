"""Copies of stored objects: backfill to this node, migrations, and verified reads for backups."""
