"""Mirrors the Git repositories and files that builds download from allowed sources.

This package does not use `Mirror`: its files have no signed registry, and a pin or a Git update
must be decided in a transaction. Git runs only through the git program, and reaches an origin
through a loopback relay (`git_relay.py`).

The hub's own requests carry a marker in their user agent, and `http/dispatch.py` refuses them.
Comparing IP addresses would miss load balancers and other members.
"""
