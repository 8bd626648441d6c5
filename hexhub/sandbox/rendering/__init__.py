"""Renders untrusted text as HTML in worker processes that can be killed at any time.

The Markdown, highlighting and diff libraries can be very slow on hostile input, and a thread cannot
be interrupted. The workers receive no secrets and no data other than their tasks.
"""
