"""A running node, and the components that it delegates to."""

from cluster.node.node import Node

__all__ = ["Node"]
