"""MCP tools for package search, allowed versions, changes and lock file checks."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from itertools import islice

from hexhub.actions.catalog import cached_search, package_advisories
from hexhub.actions.projects import lock_reports
from hexhub.actions.rules import rule_verdicts
from hexhub.domain.accounts import permissions
from hexhub.domain.catalog import owners, packages
from hexhub.domain.rules.release_rules import ALLOWED, Verdict
from hexhub.errors import BadRequest, NotFound, RemovedUpstream, TooLarge
from hexhub.formats.configuration.rule_names import cite
from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.times import format_time
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Release
from hexhub.services.search import Query
from hexhub.services.search.names import NameQuery
from hexhub.sites.shared.catalog import availability, git_releases, visibility
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.shared.content import changelogs, docs_markdown, file_diff
from hexhub.sites.shared.projects import projects_locks
from hexhub.sites.shared.urls import package_paths

DOCS_ONLY = "Application documentation, not a dependency"
FOUND_MAX = 20
VERSIONS_MAX = 30
FILES_MAX = 200


def split(given: str) -> tuple[str, str]:
    """`acme/core` or `core` as repository and name."""
    repository, _, name = given.removeprefix("hexpm/").rpartition("/")
    return repository or PUBLIC, name


def require_files(call: Call, repository: str) -> None:
    """Raise NotFound unless the credential may read the repository's files."""
    if repository == PUBLIC or any(
        permissions.allows(call.actor, *each)
        for each in (
            ("mcp",),
            ("repository", repository),
            ("docs", repository),
        )
    ):
        return
    raise NotFound(
        f"this key may not read the files of {repository}: it needs the permission mcp, or "
        f"repository:{repository}"
    )


def _name(repository: str, name: str) -> str:
    return name if repository == PUBLIC else f"{repository}/{name}"


async def search(call: Call, given: Mapping[str, str]) -> str:
    """Search packages, ordered by relevance."""
    hub, text = call.hub, given["query"][:200]
    lists = VisibleLists(call)
    if "*" in text and text.strip("*").replace("/", "_").isidentifier():
        query, text = Query.parse(f"name:{text}"), text.strip("*")
    else:
        query = Query.parse(text)
    found = await lists.packages(query, "relevance")
    shown = list(islice((each for each in found if lists.includes(*each.key)), FOUND_MAX))
    blocked = await availability.blocked_latest(hub, shown)
    lines = [
        f"- {_name(each.repository, each.name)} {each.stable or each.latest or ''}: "
        f"{' '.join((each.description or 'no description').split())}"
        f"{_blocked_note(blocked.get(each.key))}"
        + f" ({DOCS_ONLY})"
        * (each.build_tools == ("docs",))
        for each in shown
    ]
    note = ""
    if hub.mirror is not None and len(lines) < FOUND_MAX:
        known = {each.name for each in found if each.repository == PUBLIC}
        theirs = await hub.mirror.search.find(text)
        cached = await cached_search.find(hub, query, hub.clock.timings.search_wait_s)
        stored: list[str] = []
        if theirs.unavailable:
            stored = (await cached_search.match_names(hub, query))[:FOUND_MAX]
            note = "\n\nUpstream results are unavailable. Only this hub's packages were searched."
        if not cached.is_complete:
            note += f"\n\n{cached_search.INCOMPLETE}"
        described = dict.fromkeys(stored, "") | cached.descriptions
        described |= {str(each["name"]): _description(each) for each in theirs.packages}
        lines += [
            f"- {name} (hex.pm): {' '.join(described[name].split()) or 'no description'}"
            for name in sorted(described, key=NameQuery(query.text).rank)
            if name not in known
        ][: FOUND_MAX - len(lines)]
    if not lines:
        lines = ["No package matches. Try fewer words, or a part of the name with * at either end."]
    return "\n".join(lines) + note


def _blocked_note(entry: availability.BlockedEntry | None) -> str:
    if entry is None:
        return ""
    advice = f"use {entry.installable}" if entry.installable else "no version can be installed"
    return f" ({entry.version} is blocked; {advice})"


def _description(document: Mapping[str, object]) -> str:
    meta = document.get("meta")
    text = meta.get("description") if isinstance(meta, dict) else None
    return str(text or "")


async def _find(call: Call, repository: str, name: str) -> visibility.VisiblePackage:
    """Find a package. Raises the same NotFound for a missing and an inaccessible one."""
    try:
        return await visibility.find(call, repository, name)
    except RemovedUpstream:
        raise
    except NotFound as error:
        what = _name(repository, name)[:100]
        raise NotFound(f"there is no package {what}, or you do not have access") from error


async def describe(call: Call, given: Mapping[str, str]) -> str:
    """A package with the versions that may be used here."""
    repository, name = split(given["package"])
    shown = await _find(call, repository, name)
    available = await availability.of_package(call.hub, shown)
    wanted = [shown.release(given["version"])] if "version" in given else shown.releases
    supported = (each for each in available.installable if each.retirement is None)
    best = packages.latest(supported) or available.latest
    with call.hub.store.view() as view:
        known = package_advisories.of_package(view, repository, name, shown.releases, shown.signed)
        people = [each.username for each in owners.all_of(view, shown.package)]
    lines = [f"# {_name(repository, name)}", ""]
    lines += [" ".join((((best and best.meta) or shown.package.meta).description or "").split())]
    if best is not None and shown.ours and best.is_placeholder:
        updated = f"Updated {format_time(best.updated_at)}. Use search_docs and read_docs."
        lines += ["", f"{DOCS_ONLY}. {updated if best.has_docs else 'None is uploaded yet.'}"]
    elif best is not None:
        (file, line), *others = await git_releases.install_snippets(call, best, available)
        lines += ["", f"Use {best.version}: {line} in {file}"]
        lines += [f"In {file}: {line}" for file, line in others]
        if shown.ours and "gleam" in best.build_tools:
            lines.append("Gleam needs every entry shown. Git reads the API key from ~/.netrc.")
        if ids := [each.id for each in known if best.version in each.versions]:
            lines.append(f"Warning: {best.version} is affected by {', '.join(ids)}.")
    else:
        lines += ["", "No version may be used here."]
    lines += [
        "",
        f"## {'Requested version' if 'version' in given else 'Versions, newest first'}",
        "",
    ]
    for release in wanted[:VERSIONS_MAX]:
        verdict = available.blocked.get(release.version, ALLOWED)
        lines.append(f"- {release.version}{_state(release, verdict, known)}")
    if len(wanted) > VERSIONS_MAX:
        lines.append(f"- and {len(wanted) - VERSIONS_MAX} older ones")
    if people:
        lines += ["", f"Maintained by {', '.join(people)}."]
    lines += ["", call.hub.url + package_paths.package_path(repository, name)]
    return "\n".join(lines)


def _state(
    release: Release, verdict: Verdict, known: list[package_advisories.AdvisorySummary]
) -> str:
    labels = []
    if verdict.refused:
        labels.append(f"refused here: {verdict.why}")
    if release.retirement is not None:
        labels.append(f"retired: {release.retirement.message or release.retirement.reason}")
    labels += [f"{row.id}: {row.summary}" for row in known if release.version in row.versions]
    return f" ({'; '.join(labels)})" if labels else ""


async def explain(call: Call, given: Mapping[str, str]) -> str:
    """Whether a release may be used, and why."""
    repository, name = split(given["package"])
    shown = await _find(call, repository, name)
    release = shown.release(given["version"])
    blocked = (await availability.of_package(call.hub, shown)).blocked
    verdict = blocked.get(release.version) or await rule_verdicts.evaluate_release(
        call.hub, repository, name, release.version
    )
    what = f"{_name(repository, name)} {release.version}"
    if not verdict.refused:
        return f"{what} may be used here: {verdict.why or 'no rule applies'}."
    if verdict.rule is None:
        return f"{what} cannot be installed: {verdict.why}."
    rule = cite(verdict.rule.id, verdict.why)
    until = f" It may be used from {format_time(verdict.until)} on." if verdict.until else ""
    return f"{what} is refused by the rule {rule}.{until}"


async def changes(call: Call, given: Mapping[str, str]) -> str:
    """The changelog between two versions, and the files that differ."""
    repository, name = split(given["package"])
    require_files(call, repository)
    shown = await _find(call, repository, name)
    before, after = shown.release(given["from"]), shown.release(given["to"])
    packs = (
        await visibility.contents(call, shown, before),
        await visibility.contents(call, shown, after),
    )
    differing, _ = await asyncio.to_thread(file_diff.changed_paths, *packs)
    path = package_paths.diff_path(repository, name, before.version, after.version)
    listed = [f"- {each}" for each in differing[:FILES_MAX]]
    if len(differing) > FILES_MAX:
        listed.append(f"- and {len(differing) - FILES_MAX} more")
    changelog = await changelogs.render_since(
        call, after, packs[1], packs[0], before.version, is_hosted=shown.ours
    )
    log = await docs_markdown.convert_html(call, after, str(changelog.html)) if changelog else ""
    return "\n".join(
        [
            f"# {_name(repository, name)} {before.version} to {after.version}",
            "",
            *((log,) if log else ("No changelog entries for these versions.", "")),
            f"{pluralize(len(differing), 'file differs', 'files differ')}: {call.hub.url}{path}",
            "",
            *listed,
        ]
    )


async def check_lock(call: Call, given: Mapping[str, str]) -> str:
    """Check a lock file and return its findings as text."""
    try:
        report = await projects_locks.check(call, given["lock"].encode())
    except (BadRequest, TooLarge) as error:
        raise NotFound(str(error)) from None
    return await asyncio.to_thread(lock_reports.as_text, report)
