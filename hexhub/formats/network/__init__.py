"""IP addresses, URLs, HTTP headers and bodies, and the time budgets of routes."""
