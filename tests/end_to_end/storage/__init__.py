"""Disks, buckets, backups and restores of real nodes."""
