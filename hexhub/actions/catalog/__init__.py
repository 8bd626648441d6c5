"""Looks up hosted and cached packages, their advisories and their downloads."""
