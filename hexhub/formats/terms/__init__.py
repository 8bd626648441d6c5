"""Erlang and Elixir terms, and the package metadata that is written in them."""
