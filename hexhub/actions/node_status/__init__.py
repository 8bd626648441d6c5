"""A node's health checks, background tasks and owned locations."""
