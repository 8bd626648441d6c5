"""Tests of hexhub.backup.schedules."""
