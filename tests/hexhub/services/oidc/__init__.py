"""Tests of hexhub.services.oidc."""
