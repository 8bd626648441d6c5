"""Tests of hexhub/sites/shared/configuration."""
