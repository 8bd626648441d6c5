"""Renders untrusted text as HTML in worker processes that can be killed at any time.

The Markdown, highlighting and diff libraries can be very slow on hostile input, and a thread cannot
be interrupted. The workers receive no secrets and no data other than their tasks.

A task gets 0.4 s of CPU time, then up to 4 s in a second process (`sandbox/pool.py`). After one
second, a page shows the source text, which its script replaces later. nh3 sanitizes the result.
"""
