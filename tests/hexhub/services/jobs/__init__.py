"""Tests of hexhub/services/jobs."""
