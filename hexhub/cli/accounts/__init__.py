"""Commands for users, organizations and credentials."""
