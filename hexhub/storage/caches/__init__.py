"""Disposable copies of objects, on disk or in memory, and their eviction."""
