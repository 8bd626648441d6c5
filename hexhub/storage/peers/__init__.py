"""Replication of local storage between members: quorum writes, fetches and their protocol."""
