"""Tests of hexhub/mirror/operator_tasks."""
