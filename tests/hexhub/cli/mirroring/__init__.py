"""Tests of hexhub/cli/mirroring."""
