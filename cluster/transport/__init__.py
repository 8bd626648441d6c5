"""Authenticated, encrypted connections and streams between nodes."""
