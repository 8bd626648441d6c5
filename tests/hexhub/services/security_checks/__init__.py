"""Tests of hexhub/services/security_checks."""
