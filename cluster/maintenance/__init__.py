"""Recovers, checks and migrates a member's data."""
