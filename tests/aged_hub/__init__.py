"""Runs every route that changes data against a hub with years of history."""
