"""Restores a backup of either type into a stopped node, and checks that it fits that node."""
