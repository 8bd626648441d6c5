"""Handles the requests about members, allowed sources and webhooks."""
