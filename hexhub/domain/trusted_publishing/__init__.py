"""Trusted publishing: CI jobs that publish with an OIDC token."""
