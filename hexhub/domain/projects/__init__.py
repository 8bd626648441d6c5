"""Projects, their lock files and their findings."""
