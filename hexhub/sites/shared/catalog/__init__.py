"""Looks up the packages and releases that a caller may see or install."""
