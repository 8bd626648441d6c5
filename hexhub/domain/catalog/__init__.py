"""Packages and the data attached to them: owners, downloads, advisories, quotas."""
