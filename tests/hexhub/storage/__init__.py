"""Tests of object storage and upload spooling."""
