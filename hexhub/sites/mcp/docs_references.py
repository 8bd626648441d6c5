"""Resolves the `page` argument of `read_docs` to a page of the archive and an entry on it."""

from __future__ import annotations

import re
from urllib.parse import unquote

from hexhub.errors import NotFound
from hexhub.storage.unpacked import Pack

EDOC_OVERVIEW = "overview-summary"
OVERVIEWS = (EDOC_OVERVIEW, "readme", "overview", "index", "api-reference")
REFERENCE_LENGTH_MAX = 1000
REDIRECT_SIZE_MAX = 4096
SUGGESTIONS_MAX = 15

_EXTENSION = re.compile(r"\.(?:html|md)(?:\?[^/].*)?$", re.DOTALL)
_REDIRECT = re.compile(r'http-equiv="refresh" content="0; url=([^"]+)\.html"')


def resolve(pack: Pack, reference: str) -> tuple[str, str]:
    """Return the page's path without its extension, and the entry's name or "". Raises NotFound."""
    stems = [path.rpartition(".")[0] for path in pack.entries if path.endswith((".html", ".md"))]
    pages = {stem.removeprefix("Elixir."): stem for stem in stems}
    reference = unquote(reference[:REFERENCE_LENGTH_MAX]).strip("` ").lstrip("/&:")
    if not reference and pages:
        candidates = (_main_page(pack), *OVERVIEWS, *pages)
        return next(pages[each] for each in candidates if each in pages), ""
    kind = reference[:2] if reference.startswith(("c:", "t:")) else ""
    target, _, anchor = reference.removeprefix(kind or "m:").partition("#")
    target = _EXTENSION.sub("", target).removeprefix(":").removeprefix("Elixir.")
    if target.startswith("mix "):
        target = "mix.tasks." + target.removeprefix("mix ").replace("_", "")
    lowercase = {name.lower(): stem for name, stem in pages.items()}
    for known, fold in ((pages, str), (lowercase, str.lower)):
        if fold(target) in known:
            return known[fold(target)], anchor
        # Operators such as `../2` contain separators, so try each one, longest module first.
        for separator in reversed(list(re.finditer("[.:]", target))):
            module, entry = target[: separator.start()], target[separator.end() :]
            is_submodule = module[:1].isupper() and entry[:1].isupper()
            if fold(module) in known and not is_submodule:
                return known[fold(module)], kind + entry
    words = _words(target)
    similar = sorted(pages, key=lambda name: -len(words & _words(name)))[:SUGGESTIONS_MAX]
    raise NotFound(f"there is no page {reference[:100]}; there are {', '.join(similar)}")


def _main_page(pack: Pack) -> str:
    """Return the page that ExDoc's `index.html` redirects to, or ""."""
    index = pack.entries.get("index.html")
    if index is None or index.size > REDIRECT_SIZE_MAX:
        return ""
    found = _REDIRECT.search(pack.read(index).decode("utf-8", "replace"))
    return found[1] if found else ""


def _words(name: str) -> set[str]:
    return set(re.split("[.:/]", name.lower()))
