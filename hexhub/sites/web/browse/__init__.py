"""The home page, search, profiles, feeds and badges."""
