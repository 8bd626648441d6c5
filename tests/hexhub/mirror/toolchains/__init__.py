"""Tests of hexhub/mirror/toolchains."""
