"""Deletes the objects that no row references, from storage and from caches."""
