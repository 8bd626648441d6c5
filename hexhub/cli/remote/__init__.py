"""The client for a hub that is selected with `--hub`."""
