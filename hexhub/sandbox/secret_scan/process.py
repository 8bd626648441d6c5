"""Entry point of the secret scanning worker process."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import re2

from hexhub.errors import Malformed
from hexhub.formats.packages.inflate import inflate
from hexhub.formats.packages.tar_stream import read_tar
from hexhub.formats.terms.erlang_text import parse_config
from hexhub.sandbox import task_loop
from hexhub.sandbox.secret_scan import exemptions, search

SIZE_MAX = 1 << 30
"""Maximum uncompressed size in bytes, which is above every publishing limit."""


def scan(
    data: bytes, ignore: Sequence[str] = (), *, parsed: dict[str, object] | None = None
) -> dict[str, Any]:
    """Scan a package tarball. Raises Malformed.

    Files exempted by the package or by `ignore` are scanned for this hub's keys only.
    `parsed` is the tarball's metadata, if the caller has already parsed it.
    """
    outer = {header.name: b"".join(pieces) for header, pieces in read_tar([data])}
    metadata = outer.get("metadata.config", b"")
    globs = tuple(dict.fromkeys((*_ignore_patterns(metadata, parsed), *ignore)))
    expression = exemptions.globs_to_regex(globs)
    exempted = re2.compile(expression) if expression else None
    found, exempt_files, ignored = search.FileScanner(), search.FileScanner(keys_only=True), 0
    exempt_files.scan_file("metadata.config", [metadata])
    contents = inflate(
        [outer["contents.tar.gz"]], size_max=SIZE_MAX, too_big="too big (uncompressed)"
    )
    for header, pieces in read_tar(contents):
        if header.kind != "regular":
            continue
        if exempted is not None and exempted.fullmatch(header.name) is not None:
            ignored += 1
            exempt_files.scan_file(header.name, pieces)
            continue
        found.scan_file(header.name, pieces)
    findings = found.finish()
    exempt_files.finish()
    return {
        "found": [(each.file, each.line, each.kind) for each in findings],
        "ignore": globs,
        "ignored": ignored,
        "candidates": exempt_files.candidates.by_file | found.candidates.by_file,
        "overflowed": found.candidates.overflowed,
    }


def _ignore_patterns(config: bytes, parsed: dict[str, object] | None) -> tuple[str, ...]:
    try:
        return exemptions.ignore_patterns(parsed or parse_config(config, unique=True))
    except Malformed:  # Accepted by an older hub. No file is exempt.
        return ()


if __name__ == "__main__":
    search.compile_rules()  # Compile now, so that it does not count toward a task's time limit.
    task_loop.run({"scan": scan})
