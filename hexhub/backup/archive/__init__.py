"""Reads and writes backup archives. Incremental backups reuse their source and header."""
