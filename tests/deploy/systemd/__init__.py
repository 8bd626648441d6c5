"""The operations pages on machines with real systemd."""
