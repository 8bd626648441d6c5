"""Logging and tracing. No imports, so that the CLI and scripts run without those libraries."""
