"""Commands that prefetch, list, verify and evict files in the mirror cache."""

from __future__ import annotations

import asyncio
import sys
from collections import Counter, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from hexhub.cli.common import node_files
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import AccessDenied
from hexhub.cli.common.lock_files import LockFile, read_lock
from hexhub.cli.framework import deleting
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show
from hexhub.cli.framework.targets import HUB_WIDE, ONE_NODE, SETTINGS
from hexhub.cli.framework.units import Size
from hexhub.cli.mirroring import source_requests, upstream as named_upstreams
from hexhub.cli.security.rules import identify_releases
from hexhub.config import Config
from hexhub.errors import Malformed
from hexhub.formats.configuration.rule_names import display_name
from hexhub.formats.dependencies.build_downloads import PLATFORMS
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.formats.text.byte_counts import size as format_size
from hexhub.formats.text.eviction_warnings import describe_obstacle
from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.request_results import REQUEST_RESULTS
from hexhub.formats.text.times import format_time
from hexhub.schema import PUBLIC

CONCURRENCY = 8
FETCH_TIMEOUT_S = 900.0
"""Outlasts the hub's own timeouts and retries for a download."""
REMOVED_ADVICE = "To evict only the releases that the upstream removed, use --removed."
HOSTED_REASON = "it is published here"
"""The reason with which the hub skips one of its own packages."""
EXPORT_HINT = (
    "hexhub: hosted packages are not part of a mirror export. To transfer them, run "
    "`hexhub package export DIR --lock FILE`"
)
STATUS_LABELS = {"had": "already cached"}
CIRCUIT_STATES = {
    "closed": "in use (circuit closed)",
    "open": "requests suspended after failures (circuit open)",
}


upstream_option = click.option(
    "--upstream",
    metavar="NAME",
    help="A vendor repository or hex.pm organization.",
    show_default="the public upstream",
)


unrequested_option = click.option(
    "--unrequested", is_flag=True, help="Include the files that no client has requested."
)


def select_upstream(options: Options, name: str | None) -> dict[str, str]:
    """Return the query that selects an upstream. Raises Failed if the hub does not have it."""
    if name in (None, PUBLIC):
        return {}
    return {"upstream": named_upstreams.find(options, str(name))["name"]}


def is_public_disabled(options: Options) -> bool:
    """Whether the public mirror is disabled. Other upstreams work without it."""
    with options.open("GET", "/mirror/kept", query={"per_page": "1"}, check=False) as response:
        return response.status == 422


@click.group("mirror", cls=CommandGroup, target=HUB_WIDE)
def mirror() -> None:
    """Manage the mirror's cached packages and allowed sources."""


@mirror.command("add")
@example("--lock mix.lock --with-docs")
@example("rebar3_hex 'plug@~> 1.16'")
@click.argument("packages", nargs=-1, metavar="[NAME[@REQUIREMENT]]...")
@click.option(
    "--lock",
    "locks",
    multiple=True,
    type=click.Path(exists=True, dir_okay=False),
    help="A mix.lock, rebar.lock or manifest.toml. Repeatable.",
)
@click.option("--with-docs", is_flag=True, help="Fetch documentation too, including Elixir's.")
@click.option("--upstream", metavar="NAME", help="Fetch only from this vendor repository.")
@click.option(
    "--platform",
    "platforms",
    multiple=True,
    type=click.Choice(list(PLATFORMS)),
    default=["linux-x64"],
    show_default=True,
    help="Fetch NIFs and tools for this platform from the allowed sources. Repeatable.",
)
@click.option(
    "--tool",
    "tools",
    multiple=True,
    metavar="TOOL@VERSION",
    help="Fetch this version of a tool instead of the one in config/config.exs. Repeatable.",
)
@as_json
@click.pass_obj
def mirror_add(
    options: Options,
    packages: tuple[str, ...],
    locks: tuple[str, ...],
    with_docs: bool,
    upstream: str | None,
    platforms: tuple[str, ...],
    tools: tuple[str, ...],
    as_json: bool,
) -> None:
    """Prefetch packages with their dependencies, or the releases in lock files.

    On a hub with allowed sources, this includes Git dependencies, NIFs and tools. Downloads that
    would still go to other hosts are listed as external.
    """
    if not packages and not locks and not tools:
        raise Failed("specify a package name or --lock", ExitCode.USAGE)
    if any("/" in each for each in packages):
        upstream, packages = _split_upstream(packages, upstream, has_locks=bool(locks))
    if tools and upstream:
        raise Failed(
            "tools come from allowed sources: use --tool without --upstream", ExitCode.USAGE
        )
    versions = source_requests.parse_tools(tools)
    with_sources = upstream is None and (bool(tools) or source_requests.has_sources(options))
    selected = select_upstream(options, upstream).get("upstream", PUBLIC)
    named = [row["name"] for row in named_upstreams.list_all(options)] if locks else []
    parsed = [read_lock(path) for path in dict.fromkeys(locks)]
    wanted, results = _locked_releases(
        options, parsed, named, [selected] if upstream else [PUBLIC, *named]
    )
    used = dict.fromkeys((selected, *(each.repository for each in wanted)))
    if (len(used) > 1 or with_sources) and not packages and is_public_disabled(options):
        del used[PUBLIC]
        wanted, results = _locked_releases(options, parsed, named, list(used))
    if not with_sources:
        external = (each for file in parsed for each in file.lock.other)
        results += [file_result(each, "skipped", "it is not a Hex package") for each in external]
    for name in used:
        query = upstream_query(name)
        lists = options.request("POST", "/mirror/lists", query=query, timeout_s=FETCH_TIMEOUT_S)
        results += label_results(name, lists)
    resolved, failures = _resolve_all(options, selected, packages)
    results += failures
    releases = _distinct(wanted + resolved)
    results += _fetch_all(options, releases, with_docs, {row["path"] for row in results})
    if with_docs and PUBLIC in used:
        results += _fetch_elixir_docs(options)
    if with_sources:
        found = _fetch_from_sources(options, parsed, releases, versions, platforms)
        results += _fetch_plugins(options, found, platforms, {row["path"] for row in results})
    repositories = {each.organization for file in parsed for each in file.lock.releases}
    if repositories - {PUBLIC, *named} or any(row["reason"] == HOSTED_REASON for row in results):
        click.echo(with_hub(EXPORT_HINT), err=True)
    report_results(results, as_json)


def _resolve_all(
    options: Options, upstream: str, packages: Iterable[str]
) -> tuple[list[LockedRelease], list[dict[str, Any]]]:
    """Return the releases that the packages need, and a result for each package that failed."""
    releases, failures = [], []
    for package in packages:
        try:
            releases += _resolve(options, upstream, package)
        except Failed as error:
            if error.aborts_batch:
                raise
            failures.append(file_result(package, "failed", str(error)))
    return releases, failures


def _fetch_all(
    options: Options, releases: list[LockedRelease], docs: bool, seen: set[str]
) -> Iterator[dict[str, Any]]:
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        fetched = pool.map(lambda each: _fetch(options, each, docs), releases)
        for found in progress(fetched, len(releases), "Fetching"):
            yield from (row for row in found if row["path"] not in seen)
            seen.update(row["path"] for row in found)  # releases share registry entries


def _distinct(releases: Iterable[LockedRelease]) -> list[LockedRelease]:
    first: dict[tuple[str, str, str], LockedRelease] = {}
    for each in releases:
        first.setdefault((each.repository, each.name, each.version), each)
    return list(first.values())


def _fetch_from_sources(
    options: Options,
    locks: Sequence[LockFile],
    releases: Iterable[LockedRelease],
    tools: dict[str, list[str]],
    platforms: Iterable[str],
) -> list[dict[str, Any]]:
    wanted: list[Mapping[str, Any]] = [
        *({"tool": tool, "version": each} for tool in tools for each in tools[tool]),
    ]
    for each in releases:
        prefix = "" if each.repository == PUBLIC else f"{each.repository}:"
        wanted.append({"package": prefix + each.name, "version": each.version})
    for file in locks:
        wanted += source_requests.downloads_of(file.path, file.lock, tools)
        if file.lock.kind == "rebar.lock":  # it names no repositories
            wanted += source_requests.private_packages(identify_releases(options, file))
    distinct = {tuple(each.items()): each for each in wanted}.values()
    with ThreadPoolExecutor(CONCURRENCY) as pool:
        found = pool.map(lambda each: source_requests.prefetch(options, each, platforms), distinct)
        rows = [row for each in progress(found, len(distinct), "Fetching sources") for row in each]
    return rows + [row for file in locks for row in source_requests.project_downloads(*file)]


def _fetch_plugins(
    options: Options, rows: list[dict[str, Any]], platforms: Iterable[str], seen: set[str]
) -> Iterator[dict[str, Any]]:
    """Replace the row of each rebar3 plugin on Hex or in Git with the results for its files.

    No lock file requires a version, so a plugin that cannot be cached remains external.
    """
    pending, plugins = deque(rows), set[str]()
    while pending:
        row = pending.popleft()
        if not (plugin := row.pop("plugin", "")):
            yield row
            continue
        if plugin in plugins:
            continue
        plugins.add(plugin)
        if "://" in plugin:  # no lock file has its commit, so all branches and tags are cached
            fetched = source_requests.prefetch(
                options, {"url": plugin, "commit": "HEAD"}, platforms
            )
            pending += map(_as_optional, fetched)
            continue
        try:
            releases = _resolve(options, PUBLIC, plugin)
            files = [file for each in releases for file in _fetch(options, each, docs=False)]
            pending += map(_as_optional, _fetch_from_sources(options, (), releases, {}, platforms))
        except AccessDenied:
            raise
        except Failed as error:
            why = f"this rebar3 plugin cannot be cached from the public upstream: {error}"
            yield file_result(row["path"], "external", why)
            continue
        yield from (_as_optional(file) for file in files if file["path"] not in seen)
        seen.update(file["path"] for file in files)


def _as_optional(row: dict[str, Any]) -> dict[str, Any]:
    return (
        row | {"status": "external"} if row["status"] in ("failed", "missing", "refused") else row
    )


def upstream_query(upstream: str) -> dict[str, str]:
    """Return the query that selects an upstream that is known to exist."""
    return {} if upstream == PUBLIC else {"upstream": upstream}


def label_results(upstream: str, results: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Prefix the paths of a named upstream, as its URL on the hub does."""
    prefix = "" if upstream == PUBLIC else f"upstreams/{upstream}/"
    return [row | {"path": prefix + row["path"]} for row in results]


def _split_upstream(
    packages: tuple[str, ...], upstream: str | None, *, has_locks: bool
) -> tuple[str | None, tuple[str, ...]]:
    """Treat `REPOSITORY/NAME` like --upstream, unless that changes what another argument selects."""
    default = upstream or PUBLIC
    parts = [each.rpartition("/") for each in packages]
    named = {prefix or default for prefix, _, _ in parts}
    if len(named | {default} if upstream or has_locks else named) > 1:
        raise Failed(
            "the arguments name several repositories: run one command for each", ExitCode.USAGE
        )
    return upstream if default in named else named.pop(), tuple(name for _, _, name in parts)


def _resolve(options: Options, upstream: str, package: str) -> list[LockedRelease]:
    name, _, requirement = package.partition("@")
    body = {"name": name, "requirement": requirement or None}
    resolved = options.request(
        "POST",
        "/mirror/resolve",
        query=upstream_query(upstream),
        body=body,
        timeout_s=FETCH_TIMEOUT_S,
    )
    versions = sorted((each["name"], each["version"]) for each in resolved)
    return [LockedRelease(*each, upstream) for each in versions]


def _fetch(options: Options, each: LockedRelease, docs: bool) -> list[dict[str, Any]]:
    body = {"name": each.name, "version": each.version, "checksum": each.checksum, "docs": docs}
    query = upstream_query(each.repository)
    try:
        found = options.request(
            "POST", "/mirror/fetch", query=query, body=body, timeout_s=FETCH_TIMEOUT_S
        )
    except Failed as error:
        if error.aborts_batch:
            raise
        found = [file_result(f"tarballs/{each.name}-{each.version}.tar", "failed", str(error))]
    return label_results(each.repository, found)


def _fetch_elixir_docs(options: Options) -> list[dict[str, Any]]:
    try:
        return list(options.request("POST", "/mirror/elixir-docs", timeout_s=FETCH_TIMEOUT_S))
    except Failed as error:
        if error.aborts_batch:
            raise
        return [file_result("docs/elixir", "skipped", f"Elixir's docs are not cached: {error}")]


def _locked_releases(
    options: Options, locks: Iterable[LockFile], named: list[str], served: list[str]
) -> tuple[list[LockedRelease], list[dict[str, Any]]]:
    """Return the releases to fetch, and the entries that the mirrors cannot serve."""
    wanted, skipped = [], []
    for file in locks:
        lock, inferred = file.lock, {}
        if named and lock.kind == "rebar.lock":  # it names no repositories
            identified = identify_releases(options, file)
            inferred = {each.name: each.repository for each in identified}
        for each in lock.releases:
            name = inferred.get(each.name, each.organization)
            repository = name if name in named else each.repository
            if repository in served:
                wanted.append(replace(each, repository=repository))
            else:
                why = f"it belongs to the repository {repository}"
                skipped.append(file_result(f"{each.name} {each.version}", "skipped", why))
    return wanted, skipped


def file_result(path: str, status: str, why: str = "") -> dict[str, Any]:
    """Build one file's row for `report_results`."""
    return {"path": path, "status": status, "reason": why}


def progress(items: Iterable[Any], length: int, label: str) -> Iterator[Any]:
    """Yield the items, showing a progress bar on a terminal."""
    if not sys.stderr.isatty():
        yield from items
        return
    with click.progressbar(items, length=length, label=label, file=sys.stderr) as bar:
        yield from bar


def report_results(
    results: list[dict[str, Any]], as_json: bool, unlisted: Counter[str] | None = None
) -> None:
    """Print the result for each file. Raises Failed unless all of them are cached.

    `unlisted` has the statuses of further files, which are only counted.
    """
    counts = Counter(row["status"] for row in results) + (unlisted or Counter())
    total = counts.total()
    problems = [row for row in results if row["status"] not in ("had", "fetched")]
    shown = [row for row in problems if not row.get("repeated")]
    lines = [(row["path"], row["status"], row["reason"]) for row in shown]
    sums = ", ".join(f"{counts[each]} {STATUS_LABELS.get(each, each)}" for each in sorted(counts))
    text = f"{pluralize(total, 'file')} requested: {sums or 'nothing'}"
    if repeated := len(problems) - len(shown):
        text += f"\nAn earlier transfer had {repeated} of the removals, which only --json lists."
    if lines:
        text = format_table(lines, ("FILE", "RESULT", "REASON")) + "\n\n" + text
    value = {"requested": total, "wanted": total, **counts, "files": results}
    show(value, as_json, text)
    if counts["failed"] or counts["missing"]:
        raise Failed(
            f"{pluralize(counts['failed'] + counts['missing'], 'file is', 'files are')} not cached",
            ExitCode.FAILURE,
        )
    if counts["refused"]:
        raise Failed(
            f"{pluralize(counts['refused'], 'file is', 'files are')} blocked by rules",
            ExitCode.INVALID,
        )


@mirror.command("key", target=SETTINGS)
@click.argument("fingerprint", required=False, metavar="[SHA256:…]")
@click.option(
    "--output",
    type=click.Path(path_type=Path, dir_okay=False),
    help="The file to write the key to.",
    show_default="DATA_DIR/upstream.pem",
)
@as_json
@click.pass_obj
def mirror_key(
    options: Options, fingerprint: str | None, output: Path | None, as_json: bool
) -> None:
    """Download and verify the upstream's public key.

    Get the fingerprint from the upstream's operator (HexHub shows it at /setup). Without a
    fingerprint, the command prints the upstream's and saves nothing.
    """
    config = options.config
    seen, pem = asyncio.run(_upstream_key(config, fingerprint))
    if fingerprint is None:
        text = (
            f"{config.upstream_repo_url} serves the key {seen}\nConfirm the fingerprint with its "
            f"operator, then run: hexhub mirror key {seen}"
        )
        show({"fingerprint": seen, "file": None}, as_json, text)
        return
    file = output or config.data_dir / "upstream.pem"
    try:
        with nullcontext() if output else node_files.writing(options.local, config.data_dir):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(pem)
    except OSError as error:
        raise Failed(f"{file} cannot be written: {error.strerror}") from None
    text = f"set UPSTREAM_PUBLIC_KEY_FILE={file} and restart the node"
    show({"fingerprint": seen, "file": str(file)}, as_json, text)


async def _upstream_key(config: Config, fingerprint: str | None) -> tuple[str, bytes]:
    """The fingerprint and PEM of the key that the upstream offers. Raises Failed."""
    from hexhub.cli.imports.source_client import SourceLocation, SourceUnavailable, connect_source
    from hexhub.formats.crypto import signing_key

    secret = config.upstream_auth_key
    place = SourceLocation(
        registry_url=config.upstream_repo_url,
        api_url=config.upstream_api_url,
        repository=PUBLIC,
        organization=None,
        key=secret.reveal() if secret else None,
    )
    async with connect_source(place, config.upstream_ca_file) as source:
        try:
            seen = await source.trust(None, fingerprint)
        except Malformed as error:
            raise Failed(f"{place.registry_url}: {error}", ExitCode.CORRUPT) from None
        except SourceUnavailable as error:
            raise Failed(str(error), ExitCode.FAILURE) from None
        assert source.key is not None
        return seen, signing_key.public_key_pem(source.key)


def _list_files(options: Options, query: dict[str, str], *, unrequested: bool) -> Any:
    if unrequested:
        query = query | {"unrequested": "true"}
    return options.request("GET", "/mirror/kept", query=query)


def _last_use(*rows: dict[str, Any]) -> str:
    times = (format_time(row["used_at"]) for row in rows if not row.get("unrequested"))
    return max(times, default="never")


@mirror.command("list")
@unrequested_option
@upstream_option
@as_json
@click.pass_obj
def mirror_list(options: Options, unrequested: bool, upstream: str | None, as_json: bool) -> None:
    """List the packages that have cached files."""
    value = _list_files(options, select_upstream(options, upstream), unrequested=unrequested)
    packages: dict[str, list[dict[str, Any]]] = {}
    for row in value:
        kind, _, rest = row["path"].partition("/")
        if kind in ("packages", "tarballs", "docs"):
            packages.setdefault(rest.partition("-")[0], []).append(row)
    rows = [
        (
            name,
            str(sum(row["path"].startswith("tarballs/") for row in files)),
            str(sum(row["path"].startswith("docs/") for row in files)),
            format_size(sum(row["size"] for row in files)),
            _last_use(*files),
        )
        for name, files in sorted(packages.items())
    ]
    text = format_table(rows, ("PACKAGE", "TARBALLS", "DOCS", "SIZE", "LAST USED"))
    show(value, as_json, text)


@mirror.command("show")
@click.argument("package")
@unrequested_option
@upstream_option
@as_json
@click.pass_obj
def mirror_show(
    options: Options, package: str, unrequested: bool, upstream: str | None, as_json: bool
) -> None:
    """List the cached files of a package."""
    query = select_upstream(options, upstream) | {"package": package}
    value = _list_files(options, query, unrequested=unrequested)
    if not value:
        hint = "" if unrequested else " that a client requested; --unrequested lists any others"
        raise Failed(f"{package} has no cached files{hint}", ExitCode.NOT_FOUND)
    rows = [
        (
            row["path"],
            format_size(row["size"]),
            format_time(row["fetched_at"]),
            _last_use(row),
            format_time(row.get("removed_at")),
        )
        for row in value
    ]
    heads = ("FILE", "SIZE", "FETCHED", "LAST USED", "REMOVED UPSTREAM")
    show(value, as_json, format_table(rows, heads))


@mirror.command("stats", target=ONE_NODE)
@upstream_option
@as_json
@click.pass_obj
def mirror_stats(options: Options, upstream: str | None, as_json: bool) -> None:
    """Show the cache size, request counts and upstream status."""
    value = options.request("GET", "/mirror/stats", query=select_upstream(options, upstream))
    status, removed = value["upstream"], value.get("removed_upstream", 0)
    rows = [
        (kind, str(sums["files"]), format_size(sums["bytes"]), _describe_use(sums))
        for kind, sums in value["stored"].items()
    ]
    state = CIRCUIT_STATES.get(status["circuit"], f"circuit {status['circuit']}")
    if status["offline"]:
        state = "paused" if status.get("paused") else "offline mode"
    if status.get("key_unknown"):
        state = "public key not configured (hexhub mirror key)"
    lines = [
        format_table(rows, ("KIND", "FILES", "SIZE", "USED")),
        "",
        f"upstream  {status['url']}, {state}"
        + (f", last error: {status['last_error']}" if status["last_error"] else ""),
        f"requests  {_sums(status['requests'], REQUEST_RESULTS)}",
        f"responses {_sums(value['responses'])}",
        f"refused   {_sums(value['refused'])}",
        f"removed   {pluralize(removed, 'cached release')} no longer exist{'s' * (removed == 1)} upstream"
        + with_hub("; to delete them, run hexhub mirror evict --removed") * bool(removed),
    ]
    if (ahead := value.get("read_ahead")) and (ahead["enabled"] or ahead["files"]):
        share = f", {ahead['used_bytes'] / ahead['bytes']:.0%} used" if ahead["bytes"] else ""
        lines.append(f"ahead     {format_size(ahead['bytes'])} read ahead{share}")
        if ahead["suspended"]:
            lines.append(f"          suspended: {ahead['suspended']}")
    if (complete := value.get("complete")) and complete["state"] != "off":
        lines.append(f"mirror    {complete['summary']}; {format_size(complete['bytes'])} in all")
    if transfer := value.get("last_transfer"):
        lines.append(f"transfer  {transfer}")
    show(value, as_json, "\n".join(lines))


def _describe_use(sums: dict[str, int]) -> str:
    used = sums.get("used_bytes", sums["bytes"])
    return f"{format_size(used)} ({used / max(1, sums['bytes']):.0%})"


def _sums(counts: dict[str, int], labels: dict[str, str] | None = None) -> str:
    names = {name: (labels or {}).get(name, display_name(name)) for name in sorted(counts)}
    return ", ".join(f"{counts[name]} {label}" for name, label in names.items()) or "none"


@mirror.command("verify", target=ONE_NODE)
@upstream_option
@as_json
@click.pass_obj
def mirror_verify(options: Options, upstream: str | None, as_json: bool) -> None:
    """Verify the checksum of every cached file.

    Exit code 1: some files are damaged.
    """
    query = select_upstream(options, upstream)
    rows = _list_files(options, query, unrequested=True)

    def check(row: dict[str, Any]) -> Any:
        body = {"path": row["path"]}
        return options.request("POST", "/mirror/verify", query=query, body=body, timeout_s=120)

    results = list(progress(map(check, rows), len(rows), "Verifying"))
    bad = [row for row in results if row["status"] != "good"]
    text = f"{pluralize(len(results), 'file')}, {len(bad)} damaged"
    if bad:
        lines = [(row["path"], row["reason"]) for row in bad]
        text = format_table(lines, ("FILE", "REASON")) + "\n\n" + text
    show(results, as_json, text)
    if bad:
        raise Failed(
            "evict the damaged files; they will be fetched again on demand, or by an import if the hub is offline. "
            "If a reason names a setting or a public key, check that first",
            ExitCode.FAILURE,
        )


def _confirm_eviction(obstacle: str, count: int) -> None:
    if not count:
        return
    files = pluralize(count, "file")
    if not deleting.at_terminal():
        raise Failed(
            f"nothing was evicted. {obstacle} To evict {files} anyway, add --yes. {REMOVED_ADVICE}",
            ExitCode.USAGE,
        )
    deleting.confirm(f"{obstacle} {REMOVED_ADVICE}\nEvict {files}?", abort=True)


@mirror.command("evict")
@example("plug")
@example("--removed")
@example("--quota 10000000000 --dry-run")
@click.argument("package", required=False)
@click.option("--path", help="One file, as `mirror show` lists it.")
@click.option(
    "--quota",
    type=Size(),
    help="Evict the least recently used files until the cache fits this size, such as 20G.",
)
@click.option(
    "--removed",
    is_flag=True,
    help="Evict only the releases that the upstream removed, of PACKAGE or of all packages.",
)
@click.option("--dry-run", is_flag=True, help="Only show what would be evicted.")
@click.option("--yes", is_flag=True, help="Evict even if the files cannot be fetched again.")
@upstream_option
@as_json
@click.pass_obj
def mirror_evict(
    options: Options,
    package: str | None,
    path: str | None,
    quota: int | None,
    removed: bool,
    dry_run: bool,
    yes: bool,
    upstream: str | None,
    as_json: bool,
) -> None:
    """Evict a package, one file or the least recently used files.

    Packages published to this hub are not affected. If the hub is offline, or the upstream is paused or
    unavailable, the command asks for confirmation, except with --removed.
    """
    if sum(each is not None for each in (removed or package, path, quota)) != 1:
        raise Failed(
            "specify exactly one of PACKAGE, --path and --quota, or --removed", ExitCode.USAGE
        )
    body = {
        "package": package,
        "path": path,
        "quota": quota,
        "dry_run": dry_run,
        "removed": removed,
    }
    query = select_upstream(options, upstream)
    obstacle = None
    if not (removed or yes):
        status = options.request("GET", "/mirror/stats", query=query)["upstream"]
        obstacle = describe_obstacle(status["offline"], status.get("paused"), status["last_error"])
    if obstacle and not dry_run:
        preview = options.request(
            "POST", "/mirror/evict", query=query, body=body | {"dry_run": True}
        )
        _confirm_eviction(obstacle, len(preview))
    value = options.request("POST", "/mirror/evict", query=query, body=body)
    rows = [(row["path"], format_size(row["size"]), _last_use(row)) for row in value]
    size = format_size(sum(row["size"] for row in value))
    verb = "would be evicted" if dry_run else "evicted"
    text = (
        format_table(rows, ("FILE", "SIZE", "LAST USED"))
        + f"\n\n{pluralize(len(rows), 'file')}, {size} {verb}"
    )
    if obstacle and dry_run and rows:
        text += f"\n{obstacle} {REMOVED_ADVICE}"
    show(value, as_json, text)
