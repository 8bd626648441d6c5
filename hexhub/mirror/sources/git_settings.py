"""Generates the Git configuration that makes clients fetch mirrored repositories from the hub.

It names single repositories. A rule for a whole source would also capture a team's private ones.
"""

from __future__ import annotations

from collections.abc import Iterator

from cluster import View
from hexhub.domain.operations import sources
from hexhub.formats import outbound_url
from hexhub.schema import AllowedSource, SourceRepository


def rewritten_urls(view: View) -> list[str]:
    """Return the URLs to rewrite: each stored repository, and each source as if it were one."""
    return sorted(set(_urls(view)))


def _urls(view: View) -> Iterator[str]:
    for source in view.scan(AllowedSource):
        if "/" in source.location:
            yield f"{source.url}.git"
    for row in view.scan(SourceRepository):
        if (allowed := sources.find(view, outbound_url.parse(row.url))) is not None:
            yield f"{allowed.scheme}://{row.location}{'' if row.without_suffix else '.git'}"


def render(hub_url: str, urls: list[str]) -> str:
    """Return the configuration file. `pushInsteadOf` takes precedence, so pushes are unchanged."""
    base = hub_url.replace("\\", "\\\\").replace('"', '\\"')
    return "".join(
        f'[url "{base}/sources/{url.partition("://")[2]}"]\n\tinsteadOf = {url}\n'
        f'[url "{url}"]\n\tpushInsteadOf = {url}\n'
        for url in urls
    )
