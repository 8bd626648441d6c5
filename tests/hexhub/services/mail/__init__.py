"""Tests of hexhub/services/mail."""
