"""Decides from the tables which members and storages need each object, and has it copied."""
