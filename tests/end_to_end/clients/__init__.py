"""mix, rebar3 and Gleam publish, fetch and sign in."""
