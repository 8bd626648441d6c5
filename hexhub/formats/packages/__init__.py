"""Package tarballs, documentation archives and version numbers."""
