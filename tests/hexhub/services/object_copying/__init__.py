"""Tests of hexhub.services.object_copying."""
