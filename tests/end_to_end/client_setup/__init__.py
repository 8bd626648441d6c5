"""The setup command, the snippets and the guides configure laptops and CI jobs."""
