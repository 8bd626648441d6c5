"""Applies and exports hub.yaml, and configures named upstreams."""
