"""A node's HTTP endpoints, grouped into sites. Sites do not import one another."""
