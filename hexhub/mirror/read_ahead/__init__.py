"""Caches the releases that a resolver would select, before a client requests them.

`triggers.py` starts walks, and `walk.py` follows the dependencies. The member that is responsible for
a package downloads its files (`steps.py`), within its own limits (`mirror/background/`).
`toolchains.py` does the same for the lists of Hex, rebar3, Elixir and OTP.
"""
