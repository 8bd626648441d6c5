"""Tests of hexhub.sites.web.guides."""
