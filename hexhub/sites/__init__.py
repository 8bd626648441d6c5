"""A node's HTTP endpoints, grouped into sites. Only `mcp` imports other sites."""
