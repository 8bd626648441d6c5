"""Caches every file that the public upstream lists, and follows its changes without a client.

`gaps.py` compares one package with the signed lists, and `coverage.py` maintains the sums and the
queue from the packages that changed. Every node does that, so each can report the `status.py`. One
member runs the `fill.py`. Its progress is the cache index itself, so any member can resume it.
"""
