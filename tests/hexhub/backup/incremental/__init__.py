"""Tests of hexhub.backup.incremental."""
