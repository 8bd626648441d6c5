"""HexHub: a private Hex package repository, HexDocs server and caching mirror."""

__version__ = "0.13.0"
OLDEST_SUPPORTED = "0.12.0"
"""The previous release: the oldest that shares a cluster with this one, or accepts its commands."""
