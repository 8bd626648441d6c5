"""Operator routes for advisories, rules, signing keys and trusted publishing."""
