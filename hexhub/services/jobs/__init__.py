"""Runs operators' jobs and batched operations."""
