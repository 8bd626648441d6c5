"""Tests of hexhub/services/retention."""
