"""Membership, failover and replication between real nodes."""
