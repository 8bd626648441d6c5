"""Stores, indexes and revalidates files, and shares their downloads between members."""
