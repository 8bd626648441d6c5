"""Tests of hexhub.backup.archive."""
