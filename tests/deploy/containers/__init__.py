"""The manual's Kubernetes and Compose procedures, with real containers."""
