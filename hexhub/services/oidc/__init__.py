"""OpenID Connect: token validation, and the client for the SSO provider."""
