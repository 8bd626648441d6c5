"""Checks the access of every kind of caller to every route."""
