"""Tests of the replicated store."""
