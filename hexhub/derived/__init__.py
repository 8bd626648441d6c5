"""Values derived from the tables, and their invalidation. No imports, to keep readers small."""
