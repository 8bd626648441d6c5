"""Parsers and encoders for Hex and related formats. They use no I/O, settings or clock."""
