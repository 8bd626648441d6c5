"""A project's dependencies: lock files, build downloads, package URLs and SBOMs."""
