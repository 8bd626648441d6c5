"""Determines each release's status, license and verdict, and which releases are offered."""
