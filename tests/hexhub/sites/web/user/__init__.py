"""Tests of hexhub.sites.web.user."""
