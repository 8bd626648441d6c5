"""Tests of the command line as a client of a remote hub."""
