"""The long-lived components of a node and their background work, by subject."""
