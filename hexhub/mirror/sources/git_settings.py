"""Generates the Git configuration that makes clients fetch mirrored repositories from the hub.

It names single repositories. A rule for a whole source would also capture a team's private ones.
The hub redirects a similarly named repository that it cannot serve to its origin.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress

from cluster import View
from hexhub.domain.operations import sources
from hexhub.errors import Malformed
from hexhub.formats.git import git_names
from hexhub.formats.network import outbound_url
from hexhub.formats.network.outbound_url import OutboundUrl
from hexhub.schema import AllowedSource, SourceRepository

_PLAIN = re.compile(r"[\w.~+@=,:/\[\]-]+", re.ASCII)
"""Text that needs no quoting in the configuration file."""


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


def rewritten_origin(view: View, location: str) -> tuple[str, str] | None:
    """Return the scheme and location of the longest rule that can send a request to the hub.

    `insteadOf` matches string prefixes, so it also captures similarly named repositories.
    """
    rules = (url.partition("://")[::2] for url in _urls(view))
    matching = (rule for rule in rules if location.startswith(rule[1]))
    return max(matching, key=lambda rule: len(rule[1]), default=None)


def parse_locked(text: str) -> OutboundUrl | None:
    """Parse a repository's URL in a lock file. None unless it is a plain HTTP or HTTPS URL."""
    with suppress(Malformed):
        url = outbound_url.parse(text)
        if _PLAIN.fullmatch(text) and url.without_git().segments:
            return url
    return None


def render(hub_url: str, urls: list[str], locked: Mapping[str, bool], lock_file: bytes) -> str:
    """Return the configuration file. `pushInsteadOf` takes precedence, so pushes are unchanged.

    `locked` has the URLs as a lock file spells them, and whether the hub can serve each one.
    """
    base = hub_url.replace("\\", "\\\\").replace('"', '\\"')
    locations = {text: outbound_url.parse(text).location for text in locked}
    exempt = {locations[text].removesuffix(".git") for text in locked if not locked[text]}
    rules = {url: url.partition("://")[2] for url in urls} | locations
    rules = {url: to for url, to in rules.items() if to.removesuffix(".git") not in exempt}
    targets = {url.rstrip("/"): f"{base}/sources/{to}" for url, to in rules.items()}
    notes = set()
    # The lock file's parser removes credentials, but Git compares them.
    for spelled, is_rewritable in git_names.urls_with_credentials(lock_file).items():
        if (text := git_names.strip_credentials(spelled)) not in locked or text not in targets:
            continue
        if is_rewritable:
            targets[spelled] = targets[text]
        else:
            notes.add(f"# {text} is not mirrored: remove the credentials from its locked URL\n")
    # A rule to itself outranks a prefix. Without one, it would only override the user's own rules.
    prefixes = tuple(targets)
    targets |= {text: text for text in locked if text not in rules and text.startswith(prefixes)}
    return "".join(sorted(notes)) + "".join(
        f'[url "{target}"]\n\tinsteadOf = {url}\n[url "{url}"]\n\tpushInsteadOf = {url}\n'
        for url, target in targets.items()
    )
