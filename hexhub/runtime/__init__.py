"""Services of one process: tasks, shared work, password hashing threads and memory."""
