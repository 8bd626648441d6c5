"""Tests of hexhub/actions/hub_config."""
