"""Invitations, account emails, access reviews and administrator access."""
