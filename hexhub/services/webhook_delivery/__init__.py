"""Builds and sends webhook requests."""
