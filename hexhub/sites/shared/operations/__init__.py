"""A node's health, background tasks and owned locations."""
