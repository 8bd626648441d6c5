"""The manual, the setup page and the API reference."""
