"""The table of commands, their help and options, and the selection of a node or hub."""
