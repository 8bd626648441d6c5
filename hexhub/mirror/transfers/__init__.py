"""Imports files into the cache, and records the results of imports and prefetches."""
