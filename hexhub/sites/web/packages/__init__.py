"""Package and release pages."""
