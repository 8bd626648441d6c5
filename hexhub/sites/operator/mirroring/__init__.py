"""Operator routes for the mirror, its upstreams and allowed sources."""
