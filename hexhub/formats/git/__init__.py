"""The names, objects and protocol of Git remotes."""
