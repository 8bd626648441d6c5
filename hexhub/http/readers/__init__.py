"""Reader processes share the listening socket and serve responses that the main process cached.

A reader has no database. A response is valid while its shared change counters
(`hexhub/derived/change_counters.py`) are unchanged. On a cache miss, the reader transfers the
connection and the bytes read so far to the main process, which returns it at the next cache hit.

All processes accept from one socket, because `SO_REUSEPORT` would drop the queued connections of a
process that exits. A reader has one thread and no settings in its environment.

- Connections are transferred with `SCM_RIGHTS`.
- The read lease is a monotonic deadline in shared memory, written ten times a second.
- Network rules carry a counter. A reader with stale rules hands off every connection.
- Metrics and downloads are reported every second, on a `/metrics` request and at exit. A crashed
  reader loses its last second.
- A reader that exits is replaced, and SIGHUP replaces all of them. A draining reader stops
  accepting and hands off its connections.
"""
