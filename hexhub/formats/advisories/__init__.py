"""Security advisories, with their version ranges and scores."""
