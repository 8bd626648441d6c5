"""Tests of hexhub.domain.lifecycle."""
