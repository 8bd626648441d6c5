"""A stateful test of access control across features."""
