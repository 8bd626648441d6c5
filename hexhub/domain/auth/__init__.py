"""API keys, OAuth tokens, and the principals that they resolve to."""
