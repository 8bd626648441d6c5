"""Commands for configuration as code, webhooks and MCP."""
