"""Verifies the objects, the tables and the audit log."""
