"""Tests of hexhub.sites.web.orgs."""
