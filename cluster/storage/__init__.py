"""Stores rows and log entries in LMDB, and applies entries to the rows."""
