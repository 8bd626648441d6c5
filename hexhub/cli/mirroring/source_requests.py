"""The parts of `mirror add`, `export` and `import` that concern allowed sources."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.transfers import Upload
from hexhub.cli.framework.node import Failed, Options
from hexhub.errors import Malformed
from hexhub.formats.dependencies import build_downloads
from hexhub.formats.dependencies.lockfile import Lock, LockedRelease
from hexhub.formats.git import git_names
from hexhub.formats.text import text_file
from hexhub.schema import PUBLIC

TIMEOUT_S = 900.0
REPEATS_MAX = 40
"""The hub reports a download as pending after 45 seconds, and ends it after ten minutes."""


def request(options: Options, method: str, path: str = "", **more: Any) -> Any:
    """Send a request below `/sources`. Raises Failed."""
    return options.request(method, f"/sources{path}", **more)


def has_sources(options: Options) -> bool:
    """Whether the hub has an allowed source."""
    return bool(request(options, "GET")["sources"])


def parse_tools(given: Iterable[str]) -> dict[str, list[str]]:
    """Parse `TOOL@VERSION` options. Raises Failed."""
    found: dict[str, list[str]] = {}
    for each in given:
        tool, _, version = each.partition("@")
        try:
            build_downloads.tool_url(tool, version, "linux-x64")
        except Malformed:
            tools = ", ".join(build_downloads.TOOLS)
            raise Failed(
                f"--tool {each}: expected TOOL@VERSION, for one of {tools}", ExitCode.USAGE
            ) from None
        found.setdefault(tool, []).append(version)
    return found


def downloads_of(path: str, lock: Lock, tools: Mapping[str, list[str]]) -> Iterator[dict[str, Any]]:
    """Yield the request for each Git dependency, private package and tool of a lock file.

    A tool's versions default to those in config/config.exs. They are None if it has none.
    """
    for each in lock.external:
        if each.url is not None:
            options = {"directory": each.directory, "submodules": each.submodules}
            yield {"url": each.url, "commit": each.commit, **options}
    config = ""
    with suppress(OSError, Malformed):
        config = text_file.decode((Path(path).parent / "config/config.exs").read_bytes())
    configured = build_downloads.configured_versions(config)
    if platforms := build_downloads.tailwind_platforms(config):
        for given in {**configured, **tools}.get("tailwind", []):
            yield {"tool": "tailwind", "version": given, "platforms": platforms}
    yield from private_packages(lock.releases)
    for release in lock.releases:
        name = release.name
        if release.repository == PUBLIC and name in build_downloads.TOOLS and name not in tools:
            versions: list[str | None] = [*configured.get(name, ())]
            for version in versions or [None]:
                yield {"tool": name, "version": version}


def private_packages(releases: Iterable[LockedRelease]) -> Iterator[dict[str, Any]]:
    """Yield the request for each release outside the public repository."""
    for each in releases:
        if each.repository != PUBLIC:
            yield {"package": f"{each.organization}:{each.name}", "version": each.version}


def _external(name: object, why: str) -> dict[str, Any]:
    return {"path": str(name), "status": "external", "reason": why}


def project_downloads(path: str, data: bytes, lock: Lock) -> Iterator[dict[str, Any]]:
    """Yield the result for each download of the lock file's own project."""
    for url, is_rewritable in git_names.urls_with_credentials(data).items():
        if not is_rewritable:
            why = "its locked URL has credentials, so Git fetches it from the origin"
            yield _external(git_names.strip_credentials(url), why)
    folder = Path(path).parent
    for name in ("package.json", "assets/package.json"):
        if (folder / name).is_file():
            yield _external(folder / name, "npm packages are not mirrored")
    for file in sorted(folder.glob("native/*/Cargo.toml")):
        yield _external(file, "Cargo packages are not mirrored")
    if lock.kind == "rebar.lock":
        with suppress(OSError):
            config = (folder / "rebar.config").read_bytes()
            for each in build_downloads.rebar3_plugins(config, is_project=True):
                why = build_downloads.PLUGIN_ADVICE.format(each.name)
                row = _external(f"{folder / 'rebar.config'} ({each.name})", why)
                yield row | {"plugin": each.package}


def prefetch(options: Options, body: Mapping[str, Any], platforms: Iterable[str]) -> Any:
    """Prefetch one Git dependency, release or tool, and return the result for each download."""
    label = body.get("tool") or body.get("package") or body["url"]
    if "tool" in body and body["version"] is None:
        why = f"its version is not in config/config.exs: add --tool {label}@VERSION"
        return [_external(label, why)]
    body = {"platforms": list(platforms), **body}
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
    return [{"path": label, "status": "failed", "reason": why}]


def exportable(options: Options) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
    """Return the served content, each with its path in an export, and the omitted files."""
    rows = request(options, "GET", "/content") if has_sources(options) else []
    served = (row for row in rows if row["allowed"] and row["stored"])
    why = "the quota evicted it: raise HEXHUB_MIRROR_QUOTA, and prefetch it again"
    evicted = [{"path": e["url"], "reason": why} for e in rows if e["allowed"] and not e["stored"]]
    # Numbers, because a repository's URL is also the prefix of its release files.
    return [row | {"path": f"sources/{number}"} for number, row in enumerate(served)], evicted


def import_content(options: Options, row: Mapping[str, Any], data: Upload) -> Any:
    """Import an exported repository or file, and return the result. Raises Failed."""
    names = ("url", "kind", "sha256", "head", "shallow")
    query = {name: str(row[name]) for name in names if name in row}
    query["at"] = str(row["fetched_at"])
    headers = {"Content-Length": str(len(data))}
    with (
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
