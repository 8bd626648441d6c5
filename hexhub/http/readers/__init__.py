"""Reader processes share the listening socket and serve responses that the main process cached.

A reader has no database. A response is valid while its shared change counters
(`hexhub/derived/change_counters.py`) are unchanged. On a cache miss, the reader transfers the
connection and the bytes read so far to the main process, which returns it at the next cache hit.
"""
