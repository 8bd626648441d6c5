"""Validates the metadata of a release that is being published.

The order of checks (package, then release) and their messages are a contract:
docs/contributing/protocol/api.md#publishing. Checks that read tables are in `admission`.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

from hexhub.domain.catalog import declared_sources
from hexhub.domain.core import validation
from hexhub.errors import Errors, Malformed
from hexhub.formats.licenses import spdx
from hexhub.formats.packages.tarball import Tarball
from hexhub.formats.packages.version import Requirement as VersionRequirement, Version
from hexhub.formats.text.quoted import quoted
from hexhub.schema import PUBLIC, PackageMeta, Requirement

NUMBER_MAX = 99_999_999_999_999
PRE_LENGTH_MAX = 64
_APP_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_-]*")
APP_LENGTH_MAX = 255
BUILD_LENGTH_MAX = 128
_REPOSITORY_NAME = re.compile(r"[A-Za-z0-9_.:-]{1,128}")
REQUIREMENTS_MAX = 1000
TEXT_LENGTH_MAX = 65_536
LINK_LENGTH_MAX = 4_096
INTEGER_MAX = 2**63 - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """The validated metadata of an uploaded tarball."""

    name: str
    version: str
    meta: PackageMeta
    app: str
    build_tools: tuple[str, ...]
    elixir: str | None
    requirements: tuple[Requirement, ...]
    inner_checksum: bytes
    outer_checksum: bytes
    size: int
    unpack_problem: str = ""
    unqualified_requirements: frozenset[str] = frozenset()
    """Required packages whose repository the tarball omits; see `requirements.resolve`."""


def check(
    tarball: Tarball,
    repository: str,
    *,
    new: bool,
    vendors: Collection[str] = (),
    warnings: list[str] | None = None,
) -> Candidate:
    """Validate a tarball's metadata and return it as a `Candidate`. Raises Invalid.

    Reads no tables.
    `new`: its package does not exist yet, so its name must not be reserved.
    `vendors`: the organization's named upstreams, on which its packages may depend.
    `warnings`: for an import, receives the violations of rules that apply only to new releases.
    """
    metadata = tarball.metadata
    if tarball.repeated_file:  # a reviewer could read one copy, and a client use the other
        repeated = f"the path {quoted(tarball.repeated_file)} appears twice"
        validation.check({"tar": _waive("tar", repeated, warnings)})
    name_problem = validation.new_package_name(metadata.get("name"), repository)
    validation.check(
        {
            "name": name_problem if new or name_problem != validation.RESERVED else None,
            "meta": _package_meta_problems(metadata, repository, warnings),
        }
    )
    requirements, requirement_problems = _requirements(
        metadata.get("requirements"), repository, vendors, warnings
    )
    validation.check(
        {
            "version": _version_problem(metadata.get("version"), warnings),
            "meta": _release_meta_problems(metadata),
            "requirements": requirement_problems,
        }
    )
    if warnings is not None:  # `admission` refuses these, unless an upload is a repeat
        _waive("app", app_problem(str(metadata["app"])), warnings)
        _waive("newer Hex clients cannot unpack it", tarball.unpack_problem or None, warnings)
    return Candidate(
        name=str(metadata["name"]),
        version=str(Version.parse(str(metadata["version"]))),
        meta=_meta(metadata),
        app=str(metadata["app"]),
        build_tools=tuple(dict.fromkeys(_list(metadata["build_tools"]))),
        elixir=_optional(metadata.get("elixir")),
        requirements=requirements,
        inner_checksum=tarball.inner_checksum,
        outer_checksum=tarball.outer_checksum,
        size=tarball.size,
        unpack_problem=tarball.unpack_problem,
        unqualified_requirements=_unqualified(metadata.get("requirements")),
    )


def app_problem(app: str) -> str | None:
    """Validate an application name, which clients use as a directory name."""
    if len(app) > APP_LENGTH_MAX:
        return f"should be at most {APP_LENGTH_MAX} character(s)"
    is_valid = _APP_NAME.fullmatch(app)
    return (
        None if is_valid else "must start with a letter, and contain only letters, digits, _ and -"
    )


def _waive(field: str, problem: str | None, warnings: list[str] | None) -> str | None:
    """Return the problem of a new release. For an import, record it as a warning instead."""
    if problem is None or warnings is None:
        return problem
    warnings.append(f"{field}: {problem}")
    return None


def _unqualified(requirements: object) -> frozenset[str]:
    if not isinstance(requirements, dict):
        return frozenset()
    return frozenset(
        name for name, fields in requirements.items() if not _optional(fields.get("repository"))
    )


def _package_meta_problems(
    metadata: dict[str, object], repository: str, warnings: list[str] | None
) -> Errors | None:
    public = repository == PUBLIC
    description, licenses = metadata.get("description"), metadata.get("licenses")
    problems = {
        "description": _text_problem(description, required=False)
        or _waive("description", _text_problem(description, required=public), warnings),
        "licenses": _licenses_problem(licenses, public=False)
        or _waive("licenses", _licenses_problem(licenses, public), warnings),
        "links": _waive("links", _links_problem(metadata.get("links")), warnings),
        "maintainers": _maintainers_problem(metadata.get("maintainers")),
        "extra": None
        if isinstance(metadata.get("extra", {}), dict)
        else "expected type map(string)",
    }
    return {field: problem for field, problem in problems.items() if problem} or None


def _text_problem(value: object, *, required: bool) -> str | None:
    if value in (None, ""):
        return validation.BLANK if required else None
    problem = validation.text(value)
    if problem is None and len(str(value)) > TEXT_LENGTH_MAX:
        return f"should be at most {TEXT_LENGTH_MAX} character(s)"
    return problem


def _licenses_problem(licenses: object, public: bool) -> str | None:
    if licenses is None:
        return validation.BLANK if public else None

    def known(license: str) -> str | None:
        return None if spdx.is_license(license) else f'invalid license "{license[:200]}"'

    return validation.strings(licenses, known if public else None)


def _links_problem(links: object) -> str | None:
    if links in (None, []):
        return None
    if not isinstance(links, dict) or not all(
        isinstance(name, str) and isinstance(url, str) for name, url in links.items()
    ):
        return "expected type map(string)"
    bad = next((url for url in links.values() if not _is_web_address(url)), None)
    return None if bad is None else f'invalid link "{bad[:200]}"'


def _is_web_address(url: str) -> bool:
    if len(url) > LINK_LENGTH_MAX or any(ord(char) <= 32 for char in url):
        return False
    try:
        parts = urlsplit(url)
        return parts.scheme in ("http", "https") and bool(parts.hostname)
    except ValueError:
        return False


def _maintainers_problem(value: object) -> str | None:
    return None if value is None else validation.strings(value)


def _version_problem(value: object, warnings: list[str] | None) -> str | None:
    if problem := validation.text(value):
        return problem
    try:
        version = Version.parse(str(value))
    except Malformed:
        return "is invalid SemVer"
    if version.build and (problem := _waive("version", "build number not allowed", warnings)):
        return problem
    if len(version.build or "") > BUILD_LENGTH_MAX:
        return f"build number must be at most {BUILD_LENGTH_MAX} characters"
    numbers = [version.major, version.minor, version.patch]
    numbers += [part for part in version.pre if isinstance(part, int)]
    if max(numbers) > NUMBER_MAX:
        return f"numeric components must be at most {NUMBER_MAX}"
    if len(".".join(str(part) for part in version.pre).encode()) > PRE_LENGTH_MAX:
        return f"prerelease must be at most {PRE_LENGTH_MAX} characters"
    return None


def _release_meta_problems(metadata: dict[str, object]) -> Errors | None:
    files, tools = metadata.get("files"), metadata.get("build_tools")
    problems = {
        "app": _text_problem(metadata.get("app"), required=True),
        "build_tools": validation.BLANK if tools in (None, []) else validation.strings(tools),
        "files": _files_problem(files),
        "elixir": _elixir_problem(metadata.get("elixir")),
    }
    return {field: problem for field, problem in problems.items() if problem} or None


def _files_problem(files: object) -> str | None:
    if files is None:
        return validation.BLANK
    return "package can't be empty" if files == [] else validation.strings(files)


def _elixir_problem(value: object) -> str | None:
    if _optional(value) is None:
        return None
    if not isinstance(value, str):
        return "expected type string"
    return None if _is_requirement(value) else f'invalid requirement: "{value[:200]}"'


def _is_requirement(text: str) -> bool:
    try:
        VersionRequirement.parse(text)
    except Malformed:
        return False
    return True


def _requirements(
    value: object, repository: str, vendors: Collection[str], warnings: list[str] | None
) -> tuple[tuple[Requirement, ...], dict[str, str] | None]:
    if value in (None, [], {}):
        return (), None
    if not isinstance(value, dict) or len(value) > REQUIREMENTS_MAX:
        return (), {"requirements": f"expected type map(map), at most {REQUIREMENTS_MAX} entries"}
    found: list[Requirement] = []
    problems: dict[str, str] = {}
    for name, fields in value.items():
        outcome = _requirement(name, fields, repository, vendors, warnings)
        if isinstance(outcome, Requirement):
            found.append(outcome)
        else:
            problems[str(name)[:200]] = outcome
    found.sort(key=lambda r: (r.repository, r.package))
    return tuple(found), problems or None


def _requirement(
    name: object,
    fields: object,
    repository: str,
    vendors: Collection[str],
    warnings: list[str] | None,
) -> Requirement | str:
    """Parse one requirement, or return an error message."""
    if not isinstance(fields, dict):
        return "expected type map"
    source = _optional(fields.get("repository")) or PUBLIC
    app, optional = fields.get("app"), _optional(fields.get("optional"))
    if not isinstance(name, str) or validation.package_name(name) not in (None, "is reserved"):
        return f'package does not exist in repository "{str(source)[:200]}"'
    if app in (None, "") or not isinstance(app, str) or len(app) > validation.NAME_LENGTH_MAX:
        return validation.BLANK if app in (None, "") else "expected type string"
    if problem := app_problem(app):
        return f"app {problem}"
    if optional not in (None, True, False):
        return "expected type boolean"
    if problem := _requirement_problem(fields.get("requirement")):
        return problem
    # a client that calls this hub "hub" writes "hub:acme" for the organization acme
    source = str(source).rpartition(":")[2]
    if source not in (PUBLIC, repository, *vendors):
        allowed = f'public repository "{PUBLIC}"'
        if repository != PUBLIC:
            allowed += f' or current repository "{repository}"'
        problem = f'dependencies can only belong to {allowed}, got: "{source[:200]}"'
        if not is_repository_name(source) or _waive(f"requirement {name}", problem, warnings):
            return problem
    return Requirement(
        repository=source,
        package=name,
        app=app,
        requirement=str(fields["requirement"]),
        optional=bool(optional),
    )


def is_repository_name(text: str) -> bool:
    """Whether a client could have a repository with this name."""
    return _REPOSITORY_NAME.fullmatch(text) is not None


def _requirement_problem(value: object) -> str | None:
    if _optional(value) is None:
        return 'invalid requirement: nil, use ">= 0.0.0" instead'
    if not isinstance(value, str) or not _is_requirement(value):
        return f'invalid requirement: "{str(value)[:200]}"'
    if "!=" in value:
        return f'invalid requirement: "{value[:200]}", != is not allowed in requirements'
    return None


def _meta(metadata: dict[str, object]) -> PackageMeta:
    links, extra = metadata.get("links"), metadata.get("extra")
    return PackageMeta(
        description=_optional(metadata.get("description")),
        licenses=tuple(_list(metadata.get("licenses"))),
        # Only an imported tarball can have other links, and no page or client may offer them.
        links={
            name: url
            for name, url in (links.items() if isinstance(links, dict) else ())
            if isinstance(name, str) and isinstance(url, str) and _is_web_address(url)
        },
        maintainers=tuple(_list(metadata.get("maintainers"))),
        extra={str(key): _plain(item) for key, item in extra.items()}
        if isinstance(extra, dict)
        else {},
        source=declared_sources.parse(metadata),
    )


def _plain(value: object) -> object:
    """A value that JSON can represent: the `extra` metadata may be any Erlang term."""
    match value:
        case dict():
            return {str(key): _plain(item) for key, item in value.items()}
        case list() | tuple():
            return [_plain(item) for item in value]
        case bytes():
            return value.decode("latin-1")
        case int() if abs(value) > INTEGER_MAX:
            return str(value)
    return value


def _list(value: object) -> list[str]:
    return [str(item) for item in value] if isinstance(value, list) else []


def _optional(value: object) -> Any:
    """Some encoders write an absent value as the text "nil"."""
    return None if value in (None, "", "nil") else value
