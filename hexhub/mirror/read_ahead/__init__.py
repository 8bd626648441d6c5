"""Caches the releases that a resolver would select, before a client requests them.

`triggers.py` starts walks, and `walk.py` follows the dependencies. The member that is responsible for
a package selects its files (`steps.py`) for its own queue (`mirror/background_downloads/`).
`toolchains.py` does the same for the lists of Hex, rebar3, Elixir and OTP.
"""
