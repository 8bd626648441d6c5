"""Sends requests to an upstream, with retries, limits and circuit breakers."""
