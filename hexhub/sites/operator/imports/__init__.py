"""Operator routes that import packages from another registry."""
