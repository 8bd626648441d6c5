"""Errors, files, progress and transports, which need no command."""
