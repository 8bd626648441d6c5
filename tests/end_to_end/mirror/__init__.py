"""Real clients install through the mirror, its rules and its other upstreams."""
