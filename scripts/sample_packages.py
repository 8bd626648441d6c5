"""Packs the projects in examples/ without Elixir. Their `project` function must be a literal."""

from __future__ import annotations

import hashlib
import io
import json
import re
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass
from html import escape
from pathlib import Path
from typing import Any, Literal

from markdown_it import MarkdownIt

from hexhub.formats.terms import elixir_terms

EXAMPLES = Path(__file__).resolve().parent.parent / "examples"
FUNCTION = re.compile(r'@doc "(.*)"\n +def ((\w+)\(.*\)) do')
PAGE = """<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>{title}</title>
<style>
:root {{ color-scheme: light dark; font: 1rem/1.6 system-ui; }}
main {{ max-width: 44rem; margin: 3rem auto; padding: 0 1rem; }}
pre {{ background: #8882; padding: 1rem; border-radius: .5rem; overflow: auto; }}
</style>
<main>{readme}<h2>Functions</h2>{functions}</main></html>
"""


@dataclass(frozen=True)
class Sample:
    """A package tarball and its documentation page."""

    repository: str
    name: str
    version: str
    tarball: bytes
    page: str


def pack(name: str) -> Sample:
    """Build the tarball that `mix hex.build` would, and a page from the README and `@doc`."""
    folder, source = EXAMPLES / name, f"lib/{name}.ex"
    files = {each: (folder / each).read_text("utf-8") for each in ("mix.exs", "README.md", source)}
    terms: Any = elixir_terms.parse(files["mix.exs"].split("def project do")[1].split("\n  end")[0])
    project = dict(terms)
    package = dict(project["package"])
    metadata = {
        "name": name,
        **{key: project[key] for key in ("app", "version", "elixir", "description")},
        "licenses": package["licenses"],
        "links": package["links"],
        "build_tools": ["mix"],
        "files": list(files),
        "requirements": {
            app: {
                "app": app,
                "optional": False,
                "requirement": requirement,
                "repository": dict(options).get("repo", "hexpm"),
            }
            for app, requirement, *options in project["deps"]
        },
    }
    parts = {
        "VERSION": b"3",
        "metadata.config": "".join(f"{_term(each)}.\n" for each in metadata.items()).encode(),
        "contents.tar.gz": _tar({path: text.encode() for path, text in files.items()}, "w:gz"),
    }
    parts["CHECKSUM"] = hashlib.sha256(b"".join(parts.values())).hexdigest().upper().encode()
    functions = "".join(
        f'<h3 id="{anchor}"><code>{escape(head)}</code></h3><p>{escape(text)}</p>'
        for text, head, anchor in FUNCTION.findall(files[source])
    )
    readme = MarkdownIt().render(files["README.md"])
    page = PAGE.format(title=name.title(), readme=readme, functions=functions)
    repository = package.get("organization", "hexpm")
    return Sample(repository, name, project["version"], _tar(parts, "w"), page)


def _term(value: object) -> str:
    match value:
        case str():
            return f"<<{json.dumps(value, ensure_ascii=False)}/utf8>>"
        case dict():
            return _term(list(value.items()))
        case list():
            return f"[{','.join(map(_term, value))}]"
        case tuple():
            return f"{{{','.join(map(_term, value))}}}"
    return json.dumps(value)


def _tar(files: Mapping[str, bytes], mode: Literal["w", "w:gz"]) -> bytes:
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode=mode, format=tarfile.USTAR_FORMAT) as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return output.getvalue()
