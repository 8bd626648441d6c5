"""Commands for supply chain security."""
