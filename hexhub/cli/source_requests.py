"""The parts of `mirror add`, `export`, `import` and `doctor` that concern allowed sources."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from hexhub.cli.checks_local import Finding
from hexhub.cli.failures import explain_unknown_route, is_unknown_route
from hexhub.cli.node import Failed, Options
from hexhub.cli.transfers import Upload
from hexhub.errors import Malformed
from hexhub.formats import build_downloads, text_file
from hexhub.formats.lockfile import Lock
from hexhub.schema import PUBLIC

TIMEOUT_S = 900.0
REPEATS_MAX = 40
"""The hub reports a download as pending after 45 seconds, and ends it after ten minutes."""


def request(options: Options, method: str, path: str = "", **more: Any) -> Any:
    """Send a request below `/sources`. Raises Failed."""
    with explain_unknown_route():
        return options.request(method, f"/sources{path}", **more)


def _status(options: Options) -> dict[str, Any]:
    try:
        found: dict[str, Any] = options.request("GET", "/sources")
    except Failed as error:
        if not is_unknown_route(error):
            raise
        return {"sources": []}
    return found


def has_sources(options: Options) -> bool:
    """Whether the hub has an allowed source. A hub before 0.4.0 has none."""
    return bool(_status(options)["sources"])


def check_git(options: Options) -> Iterator[Finding]:
    """Report a node that has allowed sources, but not the git program."""
    status = _status(options)
    if status["sources"] and not status["git_installed"]:
        problem = "git is not installed, so this node cannot serve Git dependencies"
        yield Finding("sources", "bad", problem, "install git on every node")


def parse_tools(given: Iterable[str]) -> dict[str, list[str]]:
    """Parse `TOOL@VERSION` options. Raises Failed."""
    found: dict[str, list[str]] = {}
    for each in given:
        tool, _, version = each.partition("@")
        try:
            build_downloads.tool_url(tool, version, "linux-x64")
        except Malformed:
            tools = ", ".join(build_downloads.TOOLS)
            raise Failed(f"--tool {each}: expected TOOL@VERSION, for one of {tools}", 2) from None
        found.setdefault(tool, []).append(version)
    return found


def downloads_of(
    path: str, lock: Lock, tools: Mapping[str, list[str]]
) -> Iterator[dict[str, str | None]]:
    """Yield the request for each Git dependency and tool of a lock file.

    A tool's versions default to those in config/config.exs. They are None if it has none.
    """
    for each in lock.external:
        if each.url is not None:
            yield {"url": each.url, "commit": each.commit}
    configured: dict[str, list[str]] = {}
    with suppress(OSError, Malformed):
        config = text_file.decode((Path(path).parent / "config/config.exs").read_bytes())
        configured = build_downloads.configured_versions(config)
    for release in lock.releases:
        name = release.name
        if release.repository == PUBLIC and name in build_downloads.TOOLS and name not in tools:
            versions: list[str | None] = [*configured.get(name, ())]
            for version in versions or [None]:
                yield {"tool": name, "version": version}


def prefetch(options: Options, body: Mapping[str, Any], platforms: Iterable[str]) -> Any:
    """Prefetch one Git dependency, release or tool, and return the result for each download."""
    label = body.get("tool") or body.get("package") or body["url"]
    if "tool" in body and body["version"] is None:
        why = f"its version is not in config/config.exs: add --tool {label}@VERSION"
        return [{"path": label, "status": "external", "why": why, "reason": why}]
    body = {**body, "platforms": list(platforms)}
    why = "it is still being fetched"
    try:
        for _ in range(REPEATS_MAX):
            results = request(options, "POST", "/fetch", body=body, timeout_s=TIMEOUT_S)
            if all(each["status"] != "pending" for each in results):
                return results
    except Failed as error:
        if error.aborts_batch:
            raise
        why = str(error)
    return [{"path": label, "status": "failed", "why": why, "reason": why}]


def exportable(options: Options) -> list[dict[str, Any]]:
    """Return the repositories and files that the hub serves, each with its path in an export."""
    rows = request(options, "GET", "/content") if has_sources(options) else []
    served = (row for row in rows if row["allowed"] and row["stored"])
    # Numbers, because a repository's URL is also the prefix of its release files.
    return [row | {"path": f"sources/{number}"} for number, row in enumerate(served)]


def import_content(options: Options, row: Mapping[str, Any], data: Upload) -> Any:
    """Import an exported repository or file, and return the result. Raises Failed."""
    names = ("url", "kind", "sha256", "head", "shallow")
    query = {name: str(row[name]) for name in names if name in row}
    query["at"] = str(row["fetched_at"])
    headers = {"Content-Length": str(len(data))}
    with (
        explain_unknown_route(),
        options.open(
            "POST",
            "/sources/import",
            query=query,
            content=data,
            headers=headers,
            timeout_s=TIMEOUT_S,
        ) as response,
    ):
        return response.json()
