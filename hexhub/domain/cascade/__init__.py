"""The declared lifecycle of each table, and the cascades that follow it."""
