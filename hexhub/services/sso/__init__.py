"""Keeps accounts consistent with the SSO provider and the SSO requirement."""
