"""Building blocks of every other subject: actors, audit log, events, email queue, validation."""
