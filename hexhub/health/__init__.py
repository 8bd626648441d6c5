"""What each member can do now, and which members to avoid for which work."""
