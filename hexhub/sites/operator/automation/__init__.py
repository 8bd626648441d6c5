"""Operator routes for hub.yaml and webhooks."""
