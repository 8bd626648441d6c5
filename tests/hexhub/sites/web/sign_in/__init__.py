"""Tests of hexhub.sites.web.sign_in."""
