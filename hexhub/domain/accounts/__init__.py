"""Users, organizations, memberships, permissions and offboarding."""
