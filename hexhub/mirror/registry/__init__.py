"""Follows an upstream's registry: its verified files, names, facts and removals."""
