"""State that operators manage: backups, jobs, networks, the mirror cache, secret rotation."""
