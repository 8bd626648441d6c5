"""Records downloads and the last use of credentials."""
