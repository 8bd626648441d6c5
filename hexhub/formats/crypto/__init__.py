"""Checksums, keys, signatures, tokens and encrypted secrets."""
