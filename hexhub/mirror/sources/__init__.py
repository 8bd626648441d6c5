"""Mirrors the Git repositories and files that builds download from allowed sources."""
