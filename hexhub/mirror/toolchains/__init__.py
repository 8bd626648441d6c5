"""Mirrors the builds of OTP, Elixir, Hex and rebar3."""
