"""Checks lock files, and reports on projects."""
