"""Imports advisories, rechecks projects and rescans releases for secrets."""
