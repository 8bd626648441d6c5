"""Tests of real node processes with real clients: rebar3, mix, and replays of their requests."""
