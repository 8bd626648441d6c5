"""License IDs, names and expressions."""
