"""Reports on lock files and projects."""
