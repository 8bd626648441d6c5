"""Tests of member health."""
