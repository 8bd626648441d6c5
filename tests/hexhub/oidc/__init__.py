"""Tests of hexhub.oidc."""
