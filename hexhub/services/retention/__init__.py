"""Deletes expired releases and rows."""
