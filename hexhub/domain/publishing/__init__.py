"""Publishing, approving, reverting and importing releases and their docs."""
