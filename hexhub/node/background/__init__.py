"""A serving node's recurring work: the list of its tasks, health probes and alerts."""
