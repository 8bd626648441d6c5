"""Tests of hexhub/sites/shared/membership."""
