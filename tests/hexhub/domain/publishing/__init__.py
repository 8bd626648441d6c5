"""Tests of hexhub.domain.publishing."""
