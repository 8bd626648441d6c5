"""Decodes, parses, escapes and quotes untrusted text."""
