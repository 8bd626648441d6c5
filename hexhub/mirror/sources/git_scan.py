"""Reads the files of a stored commit that determine its build's downloads."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urljoin

from hexhub.formats.dependencies import build_downloads
from hexhub.formats.dependencies.build_downloads import DownloadPlan
from hexhub.mirror.sources import git_program
from hexhub.mirror.sources.git_program import GitFailed


@dataclass(frozen=True, slots=True)
class _Entry:
    kind: str
    id: str
    size: int


async def _list_tree(folder: Path, commit: str) -> dict[str, _Entry]:
    listed = await git_program.run(folder, "ls-tree", "-r", "-l", "-z", commit)

    def parse() -> dict[str, _Entry]:
        entries = {}
        for line in listed.decode(errors="replace").split("\0")[:-1]:
            head, _, path = line.partition("\t")
            _, kind, id, size = head.split()
            entries[path] = _Entry(kind, id, int(size) if size.isdigit() else 0)
        return entries

    return await asyncio.to_thread(parse)


async def scan(folder: Path, commit: str, url: str, directory: str) -> DownloadPlan:
    """Scan the package in a directory of a commit. Raises GitFailed, Malformed."""
    tree = await _list_tree(folder, commit)
    prefix = "".join(f"{part}/" for part in directory.split("/") if part not in ("", "."))

    def select() -> dict[str, _Entry]:
        return {
            name: entry
            for path, entry in tree.items()
            if path.startswith(prefix)
            and entry.kind == "blob"
            and build_downloads.is_scanned(name := path.removeprefix(prefix), entry.size)
        }

    selected = await asyncio.to_thread(select)
    ids = "".join(f"{each.id}\n" for each in selected.values()).encode()
    output = await git_program.run(folder, "cat-file", "--batch", stdin=ids)

    def read() -> DownloadPlan:
        files, at = [], 0
        for name, entry in selected.items():
            start = output.index(b"\n", at) + 1  # after the object's header
            files.append((name, output[start : start + entry.size]))
            at = start + entry.size + 1
        # A fork downloads from the repository that its mix.exs names.
        named = build_downloads.repositories_in(dict(files).get("mix.exs", b""))
        return build_downloads.scan(files, "", [*named, url.removesuffix(".git")])

    return await asyncio.to_thread(read)


async def submodules(folder: Path, commit: str, url: str) -> list[tuple[str, str]]:
    """Return the URL and commit of each submodule. `url` resolves the relative ones."""
    tree = await _list_tree(folder, commit)
    if (file := tree.get(".gitmodules")) is None:
        return []
    if file.size > build_downloads.SOURCE_SIZE_MAX:
        raise GitFailed("its .gitmodules file is too large")
    arguments = ("config", "--no-includes", "--blob", file.id, "-z", "--list")
    listed = (await git_program.run(folder, *arguments)).decode(errors="replace")
    settings = dict(each.partition("\n")[::2] for each in listed.split("\0"))
    found = []
    for key, path in settings.items():
        name, entry = key.removesuffix(".path"), tree.get(path)
        if name == key or entry is None or entry.kind != "commit":
            continue
        target = settings.get(f"{name}.url", "")
        if target.startswith(("./", "../")):
            with suppress(ValueError):
                target = urljoin(f"{url}/", target)
        if settings.get(f"{name}.update") != "none":
            found.append((target, entry.id))
    return found
