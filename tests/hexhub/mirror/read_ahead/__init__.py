"""Tests of read-ahead."""
