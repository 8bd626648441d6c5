"""Commands that run, install and configure a node."""
