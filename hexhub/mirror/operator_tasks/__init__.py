"""An operator's tasks on a whole mirror: prefetching, exporting and checking."""
