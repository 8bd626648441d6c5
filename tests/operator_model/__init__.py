"""A model-based test of operator commands and ordinary mistakes, on real nodes."""
