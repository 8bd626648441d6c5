"""Tests of hexhub.sites.web.packages."""
