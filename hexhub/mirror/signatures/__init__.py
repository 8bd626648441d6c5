"""Verifies signed registry files, and reads and compares the signed lists."""
