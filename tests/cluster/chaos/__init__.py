"""Member processes that are killed, stopped and partitioned under load."""
