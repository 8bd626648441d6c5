"""Tests of the hub's list of findings."""
