"""Tests of hexhub.sites.web.common."""
