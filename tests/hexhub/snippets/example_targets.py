"""Example targets for rendering snippets."""

from __future__ import annotations

from dataclasses import replace

from hexhub.snippets import Target, Vendor

SECRET = "0123456789abcdef0123456789abcdef"
PRIVATE = Target("https://hub.example.com", "acme", "SHA256:a+b/c", "A\nB\n", read_key=SECRET)
PUBLIC = replace(PRIVATE, repository="hexpm")
CLOSED = replace(PUBLIC, anonymous_read=False)
NO_UPSTREAM = replace(PRIVATE, has_upstream=False)
EVERYTHING = replace(
    PRIVATE,
    anonymous_read=False,
    anonymous_mirror=False,
    has_sources=True,
    other_organizations=("zeta",),
    vendors=(Vendor("oban", "acme"), Vendor("globex", "zeta", is_organization=True)),
)
PLAIN = PRIVATE.with_plain_setup()
TARGETS = (PRIVATE, PLAIN, PUBLIC, CLOSED, NO_UPSTREAM, EVERYTHING)
