"""Worker processes that handle untrusted content under CPU and memory limits."""
