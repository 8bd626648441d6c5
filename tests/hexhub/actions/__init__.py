"""Tests of hexhub/actions."""
