"""A running node: how it is built from a configuration, started, reloaded and stopped.

A node listens once it has caught up, or after 8 s in a minority. Without a cluster, it returns 503
with the reason (`not_ready.py`). Joining and leaving replace its tables and signing key, so
`serving.py` reopens the hub on the same listening socket. On SIGTERM, that socket stops queuing
connections, and those already queued are served.
"""
