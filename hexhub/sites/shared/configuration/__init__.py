"""Configures a hub: hub.yaml, rules, upstreams, sources and webhooks."""
