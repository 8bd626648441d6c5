"""Tests of hexhub.node.background."""
