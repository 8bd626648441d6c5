"""Connections to other services: the server's HTTP client, proxies and certificate authorities."""
