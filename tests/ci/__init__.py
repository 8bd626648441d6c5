"""Selects the tests of the CI gate and of each part of the full run."""
