"""Reports on keys and on the SSO requirement."""
