"""Tests of hexhub.sites.web.browse."""
