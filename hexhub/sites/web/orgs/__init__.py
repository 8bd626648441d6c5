"""Organization pages."""
