"""When and on which member backups are created and pruned, for each destination and type."""
