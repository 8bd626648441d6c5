"""Commands for the mirror, its upstreams and its exports."""
