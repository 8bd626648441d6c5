"""Whole responses kept in memory and sent again without parsing the request in full.

The cache stores registry files, tarballs, hosted docs and API packages. It serves only a request
that arrived complete and alone. Property tests compare responses with the cache, without it, and
from reader processes.

A grant caches the permission check of one credential digest and repository. It is valid while its
rows are unchanged and the node holds its read lease, for at most a minute (`http/auth.py`).

Large tarballs are cached as headers and a path, and sent with `sendfile`. uvloop guards its
sockets, so the file is sent on a duplicate descriptor once the loop's buffer is empty. Small bodies
are written with their headers, which is as fast.
"""
