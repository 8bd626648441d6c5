"""Tests of hexhub/mirror/transfers."""
