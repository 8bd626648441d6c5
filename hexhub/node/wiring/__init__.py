"""Builds a node's services from its configuration, and connects them to each other."""
