"""`serve --dry-run`: what this version would change on a stopped node."""

from __future__ import annotations

import asyncio
import re
import textwrap
from collections.abc import Iterator
from contextlib import AsyncExitStack, suppress
from dataclasses import asdict, dataclass
from functools import cache, partial
from importlib import resources
from pathlib import Path

import msgspec

from cluster import ClusterError, Plan, View, plan
from cluster.offline import view_unchanged
from hexhub import __version__
from hexhub.cli.common.hub_version import release_order
from hexhub.cli.diagnostics.checks_local import CLOSED_MIRROR
from hexhub.cli.diagnostics.checks_network import check_smtp
from hexhub.cli.framework.node import Failed, Options, format_table, show
from hexhub.cli.server.key_chain_check import check_key_chain
from hexhub.clock import SYSTEM_CLOCK
from hexhub.config import Config
from hexhub.config.loading import CLOSED_UPSTREAM
from hexhub.config.upstream_keys import load_keys
from hexhub.domain.accounts import stopped_publishers
from hexhub.domain.catalog import public_packages
from hexhub.domain.core import cluster_version, settings
from hexhub.domain.publishing import secret_scans
from hexhub.errors import HubError, NotFound
from hexhub.formats.configuration.rule_names import cite
from hexhub.mirror.operator_tasks import blocked_preview
from hexhub.mirror.operator_tasks.blocked_preview import CachedRelease, Preview
from hexhub.mirror.upstream_trust import UpstreamTrust
from hexhub.monitoring.findings.access import check_exposed_keys
from hexhub.monitoring.findings.backups import NEEDS_PASSPHRASE
from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.packages import check_public_choice
from hexhub.node.wiring.components import bucket_of
from hexhub.node.wiring.mirrors import upstream_settings
from hexhub.runtime.local.ownership import restore_ownership
from hexhub.schema import PUBLIC, Package, Publisher, Quota, schema
from hexhub.schema.publisher_migration import derive_authority
from hexhub.storage.caches import replica_cache
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.s3.client import check_extra
from hexhub.storage.s3.storage import S3Storage

EXPLICIT_CHOICES_SCHEMA = 11
"""The first that stores the owners of publishers, and refuses public packages by default."""
PAGES = ("reference/upgrade-notes.md", "archive/upgrade-notes.md")
SHOWN_MAX = 50
FULL_ARCHIVES_SCHEMA = 11
MEMBER_NOTE = "rules and releases that this member had not replicated were not checked"


@dataclass(frozen=True)
class RequiredAction:
    """A row of a table in the upgrade notes."""

    release: str
    condition: str
    action: str


def show_preview(options: Options, as_json: bool) -> None:
    """Print the migrations, the blocked releases and the upgrade notes."""
    config = options.config if options.local.service else options.read_config()
    check_extra(config.storage_type, config.backup_dir)
    directory = config.data_dir / "cluster"
    try:
        if (found := plan(directory, schema)) is None:
            show(None, as_json, f"no data in {directory}: a new hub would be created")
            return
        with view_unchanged(directory, schema) as view:
            releases = asyncio.run(_evaluate_rules(config, view))
            stopped = _list_stopped_publishers(view)
            detected = list(_detect_actions(config, view))
            first = (settings.get(view, settings.FIRST_RELEASE) or b"").decode()
    except (ClusterError, OSError) as error:
        raise Failed(f"a node would not start: {error}") from None
    finally:
        restore_ownership(directory)  # opening the tables can create lock files
    # The data does not record the release that last ran, so this is a lower bound.
    installed = max(first, cluster_version.oldest_release(found.schema), key=release_order)
    notes = dict(notes_after(installed))
    needs_downtime = _describe_downtime(found)
    lines = [
        f"{directory}: format {found.format}, schema {found.schema}, log entry {found.applied}, "
        f"member{'s' if len(found.members) > 1 else ''} {', '.join(found.members)}",
        "\n".join(_describe_migration(found)) or "no migration is needed",
        *([needs_downtime] if needs_downtime else []),
        *(f"{each.message}: {each.fix}" for each in detected),
        *_describe_archives(config, found),
        *_describe_releases(releases),
        *(["\nthese trusted publishers will stop or remain stopped:", *stopped] if stopped else []),
        *([MEMBER_NOTE] if len(found.members) > 1 else []),
        *(line for each in notes.items() for line in _describe_notes(*each)),
    ]
    effects = {
        "changes": found.changes,
        "needs_downtime": needs_downtime,
        "blocked_releases": releases.blocked,
        "unchecked_releases": releases.unchecked,
        "stopped_publishers": stopped,
        "findings": [{"message": each.message, "fix": each.fix} for each in detected],
        "actions": list(actions_after(installed)),
        "upgrade_notes": notes,
    }
    show(asdict(found) | msgspec.to_builtins(effects), as_json, "\n".join(lines))


def _describe_downtime(found: Plan) -> str | None:
    if len(found.members) == 1 or not 0 < found.schema < schema.oldest_live:
        return None
    return (
        f"the data is from before {schema.oldest_live_version}, so this node would serve no clients "
        f"until every voter runs {__version__}: {schema.describe_upgrade_paths(__version__)}"
    )


def _detect_actions(config: Config, view: View) -> Iterator[Finding]:
    """Yield the actions of this release that `doctor` would list after the upgrade."""
    # Since 0.12.0, or with a quota of zero, the hub already refuses them.
    quota = view.get(Quota, PUBLIC)
    is_refusing = view.schema_number >= EXPLICIT_CHOICES_SCHEMA or (quota and quota.packages == 0)
    will_refuse = not is_refusing and public_packages.choice(view) is None
    has_packages = any(view.scan(Package, PUBLIC))
    yield from check_public_choice({"is_default": will_refuse, "has_packages": has_packages})
    yield from check_exposed_keys(secret_scans.exposed_keys(view, SYSTEM_CLOCK.now()))
    if config.sources["anonymous_read"] == CLOSED_UPSTREAM:
        yield CLOSED_MIRROR
    if config.backup_dir and config.secret_is_generated and not config.backup_passphrase:
        yield NEEDS_PASSPHRASE
    yield from (each for each in check_smtp(config) if each.action)
    yield from (each for each in check_key_chain(config) if each.level != "ok")


def _describe_archives(config: Config, found: Plan) -> Iterator[str]:
    has_archives = isinstance(config.backup_dir, Path) and config.backup_type == "archive"
    if has_archives and config.storage_type != "local" and found.schema < FULL_ARCHIVES_SCHEMA:
        yield (
            f"each archive will contain the bucket's objects: make room in {config.backup_dir} for "
            f"{config.backup_keep + 1} copies, or set HEXHUB_BACKUP_TYPE=incremental"
        )


def _list_stopped_publishers(view: View) -> list[str]:
    now = SYSTEM_CLOCK.now()
    rows = view.scan(Publisher)
    if view.schema_number < EXPLICIT_CHOICES_SCHEMA:
        rows = (derive_authority(view, row) for row in rows)
    notices = (stopped_publishers.describe(view, row, now) for row in rows)
    return [notice.message for notice in notices if notice]


async def _evaluate_rules(config: Config, view: View) -> Preview:
    # A node's storage would replay journals, evict from its cache and test writes to the bucket.
    folders = (config.storage_path, config.data_dir / replica_cache.DIRECTORY)
    stores: list[LocalStorage | S3Storage] = [
        LocalStorage(each) for each in folders if each.is_dir()
    ]
    if config.storage_type != "local":
        stores.append(await S3Storage.connect(bucket_of(config)))

    async def read(checksum: bytes) -> bytes:
        for storage in stores:
            with suppress(HubError):
                return await (await storage.open(checksum)).read()
        raise NotFound

    async with AsyncExitStack() as stack:
        for storage in stores:
            stack.push_async_callback(storage.close)
        # The keys are loaded on first use: only the service may be able to read their files.
        trust = UpstreamTrust(partial(upstream_settings, config), cache(partial(load_keys, config)))
        now, has_public = SYSTEM_CLOCK.now(), config.upstream_enabled
        return await blocked_preview.preview(view, read, trust, now, has_public=has_public)


def notes_after(installed: str) -> Iterator[tuple[str, str]]:
    """Read the section of every later release from the manual, without links or emphasis."""
    for _, release, text in _read_sections():
        if release_order(release) > release_order(installed):
            yield release, text


def _read_sections() -> Iterator[tuple[str, str, str]]:
    """Yield the page, the version and the text of each release's notes."""
    for name in PAGES:
        page = (resources.files("hexhub") / "manual_pages" / name).read_text("utf-8")
        page = re.sub(r"\[([^][]+)\]\([^()]+\)", r"\1", page).replace("**", "")
        for section in page.split("\n## "):
            heading, _, text = section.partition("\n")
            if (release := heading.removeprefix("Upgrade to ")) != heading:
                yield name, release, text.strip()


def actions_after(installed: str) -> Iterator[RequiredAction]:
    """Yield the rows of every later release's tables."""
    for release, text in notes_after(installed):
        for table in re.findall(r"(?m)(?:^\|.*\n?)+", text):
            head, *rows = _cells(table)
            prefix = "Before: " if head[1].startswith("Before") else ""
            yield from (RequiredAction(release, row[0], prefix + row[1]) for row in rows)


def _cells(table: str) -> list[list[str]]:
    head, _, *rows = (line.strip("| ").split(" | ") for line in table.splitlines())
    return [head, *rows]


def _describe_migration(found: Plan) -> Iterator[str]:
    if found.format != found.knows_format:
        yield (
            f"on startup the data is upgraded to format {found.knows_format}, "
            "which older versions refuse"
        )
    if found.migrates:
        when = "once every member runs this version" if len(found.members) > 1 else "on startup"
        parts = [f"a snapshot of at most {found.bytes} bytes is taken"]
        parts += [f"rows are migrated to schema {number}" for number in found.migrations]
        parts += [f"the indexes of {table} are rebuilt" for table in found.indexed]
        parts.append(f"the data has schema {found.knows_schema}, which older versions refuse")
        yield f"{when}, in this order: {'; '.join(parts)}"


def _describe_releases(releases: Preview) -> Iterator[str]:
    if releases.blocked:
        yield "\nthis version blocks these cached releases; some may already be blocked:"
        yield from _table(releases.blocked)
        yield "to exempt one, run `hexhub rules allow NAME --version VERSION` on a running node"
    if releases.unchecked:
        yield "\nthese cached releases were not checked:"
        yield from _table(releases.unchecked)
        yield "run `hexhub rules test --lock FILE` after the node has started"
    if not releases.blocked and not releases.unchecked:
        yield "no rule blocks a cached release"


def _table(releases: list[CachedRelease]) -> Iterator[str]:
    rows = [
        (
            f"{each.repository}/{each.package} {each.version}",
            f"{each.last_used:%Y-%m-%d}",
            cite(each.rule, each.reason or "") if each.rule else each.reason or "",
        )
        for each in releases[:SHOWN_MAX]
    ]
    yield format_table(rows, ("RELEASE", "LAST USED", "REASON"))
    if len(releases) > SHOWN_MAX:
        yield f"and {len(releases) - SHOWN_MAX} more, which --json lists"


def _describe_notes(release: str, text: str) -> Iterator[str]:
    wrap = partial(textwrap.wrap, width=100, break_on_hyphens=False, break_long_words=False)
    page = next(name for name, each, _ in _read_sections() if each == release)
    if release == __version__:
        yield f"\nactions for {release}, from docs/{page}:"
    else:
        yield f"\nif you upgrade from before {release}, also complete its actions in docs/{page}:"
    for block in text.split("\n\n"):
        yield ""
        if not block.startswith("|"):
            for line in block.splitlines():
                yield from wrap(line, subsequent_indent="  " * line.startswith("- "))
            continue
        head, *rows = _cells(block)
        yield f"{head[1]}, {head[0].lower()}:"
        for condition, *cells in rows:
            yield f"- {condition}"
            labels = ["", *(f"{each}: " for each in head[2:])]
            for label, cell in zip(labels, cells, strict=False):
                yield from wrap(label + cell, initial_indent="    ", subsequent_indent="    ")
