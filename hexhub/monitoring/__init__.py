"""What operators see of a hub: the findings of its checks, and its metrics."""
