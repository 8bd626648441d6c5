"""The exceptions that msgspec raises for malformed input."""

import msgspec

DECODE_ERRORS = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)
"""It wraps neither the error for invalid UTF-8, nor the one for deep nesting."""
