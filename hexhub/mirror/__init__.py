"""The caching mirror of the upstream repository."""
