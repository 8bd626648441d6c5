"""Single sign-on (SSO), group mappings and SCIM provisioning."""
