"""Controls how releases are published and retained."""
