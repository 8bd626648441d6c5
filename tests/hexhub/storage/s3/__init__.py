"""Tests of hexhub.storage.s3."""
