"""Exports hosted repositories as signed static registries."""
