"""Tests of the process that reads packages while they are published."""
