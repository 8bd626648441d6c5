"""Installing, configuring, monitoring and administering real nodes."""
