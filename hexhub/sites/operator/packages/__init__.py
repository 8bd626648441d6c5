"""Operator routes for hosted packages and their names."""
