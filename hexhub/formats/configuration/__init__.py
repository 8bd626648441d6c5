"""The syntax of hub.yaml and settings, and the names that the CLI and web UI share."""
