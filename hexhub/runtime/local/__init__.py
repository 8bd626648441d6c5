"""Discovery and control of local nodes. Scripts import this, so it has no third-party imports."""
