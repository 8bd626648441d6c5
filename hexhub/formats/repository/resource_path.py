"""Parses and builds the URL paths of repository resources."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Literal, TypeAlias

from hexhub.errors import Malformed
from hexhub.formats.packages.version import Version

Kind: TypeAlias = Literal[
    "names", "versions", "public_key", "packages", "tarballs", "docs", "policies"
]

NAME_MAX = 255  # characters
PATH_MAX = 1024
ADVISORIES_FILE = "hexhub-advisories.json"
"""The OSV records beside an exported static registry. Clients do not request this file."""
FACTS_FILE = "hexhub-export.json"
"""The security facts beside an exported static registry; see `export_facts.py`."""
EXPORT_STATE = ".hexhub-export"
"""The folder at the root of an export that records its files."""
INTERMEDIATE_KEYS, SIGNING_KEYS = "keys/intermediate", "keys/signing"
KEY_LISTS = (INTERMEDIATE_KEYS, SIGNING_KEYS)
"""The chain from hex.pm's root keys to its signing keys. Organizations share those at the root."""

# Some old public packages have uppercase names. Publishing is stricter.
_NAME = re.compile(rf"[A-Za-z0-9_]{{1,{NAME_MAX}}}")
_POLICY = re.compile(r"[a-z0-9][a-z0-9_.-]{1,62}[a-z0-9]")


@dataclass(frozen=True, slots=True)
class Resource:
    """A resource of one repository; `name` and `version` are "" where the kind has none."""

    kind: Kind
    name: str = ""
    version: str = ""

    @property
    def path(self) -> str:
        """The repository-relative path, without a leading slash. The inverse of `parse`."""
        match self.kind:
            case "names" | "versions" | "public_key":
                return self.kind
            case "packages" | "policies":
                return f"{self.kind}/{self.name}"
            case "tarballs":
                return tarball_path(self.name, self.version)
            case "docs":
                return docs_path(self.name, self.version)


def entry_path(name: str) -> str:
    """Return the path of a package's registry entry. Like the next two, it validates nothing."""
    return f"packages/{name}"


def tarball_path(name: str, version: str) -> str:
    """Return the path of a release's tarball."""
    return f"tarballs/{name}-{version}.tar"


def docs_path(name: str, version: str) -> str:
    """Return the path of a release's documentation archive."""
    return f"docs/{name}-{version}.tar.gz"


def parse(path: str) -> Resource | None:
    """Parse a decoded repository-relative path, or return None. A leading slash is optional."""
    if len(path) > PATH_MAX:
        return None
    match path.removeprefix("/").split("/"):
        case ["names"]:
            return Resource("names")
        case ["versions"]:
            return Resource("versions")
        case ["public_key"]:
            return Resource("public_key")
        case ["packages", name] if _NAME.fullmatch(name):
            return Resource("packages", name)
        case ["policies", name] if _POLICY.fullmatch(name):
            return Resource("policies", name)
        case ["tarballs", file]:
            return _archive("tarballs", file, ".tar")
        case ["docs", file]:
            return _archive("docs", file, ".tar.gz")
        case _:
            return None


def _archive(kind: Literal["tarballs", "docs"], file: str, suffix: str) -> Resource | None:
    # A name has no hyphen, so the first one ends it; a version may have many.
    name, _, version = file.removesuffix(suffix).partition("-")
    if not file.endswith(suffix) or not _NAME.fullmatch(name):
        return None
    try:
        Version.parse(version)
    except Malformed:
        return None
    return Resource(kind, name, version)
