"""The ownership of storage and backup destinations: only the owner deletes or backs up."""
