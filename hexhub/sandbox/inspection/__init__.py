"""Validates and scans small package tarballs in a worker process during a publish.

Validation and secret scanning take longer than the rest of a publish and would block the event
loop. Concurrent uploads are batched, so each process wakes up once per batch. If the worker returns
no result for a tarball, the caller falls back to validating and scanning it separately.
"""
