"""Tracks which members and storages need each object, and copies it there."""
