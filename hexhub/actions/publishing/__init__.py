"""Scans a new release for secrets, and signs its attestation."""
