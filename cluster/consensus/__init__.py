"""The Raft member around PySyncObj: its journal, snapshots, leases and replicas."""
