"""Commands for allowed sources, from which the hub mirrors Git repositories, NIFs and tools."""

from __future__ import annotations

import click

from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Options, as_json, format_table, show
from hexhub.cli.mirroring.mirror import mirror
from hexhub.cli.mirroring.source_requests import request
from hexhub.formats.text.byte_counts import size as format_size
from hexhub.formats.text.times import format_time


@mirror.group("source", cls=CommandGroup)
def source() -> None:
    """Manage the sources of Git dependencies, NIFs and tools."""


@source.command("add")
@example("https://github.com/tailwindlabs")
@click.argument("url_prefix")
@as_json
@click.pass_obj
def add(options: Options, url_prefix: str, as_json: bool) -> None:
    """Mirror the public Git repositories and files below a URL."""
    value = request(options, "POST", body={"url": url_prefix})
    show(value, as_json, f"Allowed {value['url']}")


@source.command("list")
@click.option("--cached", is_flag=True, help="List the stored repositories and files instead.")
@as_json
@click.pass_obj
def list_sources(options: Options, cached: bool, as_json: bool) -> None:
    """List the allowed sources."""
    if not cached:
        value = request(options, "GET")["sources"]
        rows = [(row["url"], format_time(row["created_at"])) for row in value]
        show(value, as_json, format_table(rows, ("SOURCE", "ADDED")))
        return
    value = request(options, "GET", "/content")
    content = [
        (
            row["url"],
            "git (shallow)" if row.get("shallow") else row["kind"],
            format_size(row["size"]) if row["stored"] else "evicted",
            "yes" if row["allowed"] else "no",
        )
        for row in value
    ]
    show(value, as_json, format_table(content, ("URL", "KIND", "SIZE", "ALLOWED")))


@source.command("remove")
@click.argument("url_prefix")
@as_json
@click.pass_obj
def remove(options: Options, url_prefix: str, as_json: bool) -> None:
    """Stop serving a source. Its content is retained until you evict it."""
    value = request(options, "POST", "/remove", body={"url": url_prefix})
    show(value, as_json, f"Removed {value['url']}")


@source.command("evict")
@click.argument("url")
@confirmation_options
@as_json
@click.pass_obj
def evict(options: Options, url: str, consent: Consent, as_json: bool) -> None:
    """Delete the repositories, files and pinned checksums at or below a URL.

    Commits that the origin no longer has cannot be fetched again.
    """
    if consent.confirm(f"the cached repositories and files at or below {url}", as_json):
        value = request(options, "POST", "/evict", body={"url": url})
        show(value, as_json, f"Repositories and files evicted: {value['evicted']}")
