"""Builds and rewrites the URLs of packages and documentation."""
