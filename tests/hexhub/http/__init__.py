"""Tests of the shared HTTP layer: requests, negotiation, bodies and responses."""
