"""Tests of hexhub.sites.web.admin."""
