"""Rate limits, failed sign-in tracking and `Retry-After` values."""
