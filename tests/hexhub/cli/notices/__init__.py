"""Tests of the warnings and notes that commands and the other interfaces share."""
