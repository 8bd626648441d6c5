"""Operator routes for users, organizations, keys and sign-in."""
