"""Operator routes for nodes, the cluster, storage and backups."""
