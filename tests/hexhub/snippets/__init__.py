"""Tests of the snippet catalog."""
