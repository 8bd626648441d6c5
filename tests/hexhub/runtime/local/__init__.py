"""Tests of hexhub/runtime/local."""
