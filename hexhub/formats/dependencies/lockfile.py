"""Parses the lock files of Mix, rebar3 and Gleam without evaluating them.

Dependencies that are not Hex packages are included.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from hexhub.errors import Malformed
from hexhub.formats.git import git_names
from hexhub.formats.terms import elixir_terms
from hexhub.formats.terms.elixir_terms import Atom, LocatedString
from hexhub.formats.text import bounded_toml, text_file

ENTRIES_MAX = 20_000
SIZE_MAX = 4 * 1024 * 1024
"""Maximum lock file length in characters. The limit in bytes is twice this."""

_REBAR_HEAD = re.compile(r'\{\s*+"[0-9.]++"\s*+,|\[\s*+(?:[\]%]|\{\s*+<<)')
# Binaries are read as strings, so their brackets count as blanks.
_ERLANG_BLANKS = re.compile(r"(?:[\s,.]++|%[^\n]*+|<<|>>|/utf8){0,20000}+")
_ERLANG_TOKEN = re.compile(
    _ERLANG_BLANKS.pattern + r'(?:(?P<text>"(?:[^"\\]++|\\.){0,20000}+")'
    r"|(?P<atom>[a-z][\w@]*+|'[^']*+')|(?P<number>-?[0-9]++)"
    r"|(?P<open>#\{|\{|\[)|(?P<close>[}\]])|(?P<arrow>=>))",
    re.DOTALL,
)
_GLEAM = re.compile(r"packages[\"']?[ \t]*+(?:=[ \t]*+\[|\]\])")
_CHECKSUM = re.compile("[0-9A-Fa-f]{64}")


@dataclass(frozen=True, slots=True)
class LockedRelease:
    """A locked Hex release. `checksum` is the outer checksum in lowercase hex, if recorded.

    `requires` names its dependencies, or is None if the file does not record them (Mix and Gleam
    do). `direct` is None for mix.lock, which does not mark direct dependencies.
    """

    name: str
    version: str
    repository: str = "hexpm"
    checksum: str | None = None
    requires: tuple[str, ...] | None = None
    line: int = field(default=1, compare=False)
    direct: bool | None = field(default=None, compare=False)
    commit: str | None = field(default=None, compare=False)
    """Set if the release is locked as a Git dependency on the hub."""
    ref: str | None = field(default=None, compare=False)
    """The Git ref that the project requests, if the lock file records it."""

    @property
    def organization(self) -> str:
        """The repository name on the hub: `acme` for a client's `hexpm:acme` or `hub:acme`."""
        return self.repository.rpartition(":")[2]


@dataclass(frozen=True, slots=True)
class ExternalDependency:
    """A dependency that is not a Hex package. `source` is `git`, `local` and so on."""

    name: str
    source: str
    url: str | None = None
    commit: str | None = None
    version: str | None = None
    requires: tuple[str, ...] | None = None
    direct: bool | None = None
    line: int = field(default=1, compare=False)
    ref: str | None = field(default=None, compare=False)
    directory: str = field(default="", compare=False)
    """The package's directory in its repository."""
    submodules: bool = field(default=False, compare=False)

    def __str__(self) -> str:
        return f"{self.name} ({self.source})"


@dataclass(frozen=True, slots=True)
class Lock:
    """A parsed lock file. `kind` is `mix.lock`, `rebar.lock` or `manifest.toml`."""

    kind: str
    releases: tuple[LockedRelease, ...] = ()
    external: tuple[ExternalDependency, ...] = ()

    @property
    def other(self) -> tuple[str, ...]:
        """The external dependencies, as `name (git)`."""
        return tuple(map(str, self.external))


def read(name: str, data: bytes) -> Lock:
    """Decode and parse the bytes of a lock file. Raises Malformed."""
    if len(data) > 2 * SIZE_MAX:
        raise Malformed("lock file: too big")
    return parse(name, text_file.decode(data))


def _detect_kind(text: str) -> str:
    """Detect the format from the content. Raises Malformed."""
    for marker in ("\n<<<<<<< ", "\n>>>>>>> "):
        if (at := f"\n{text}".find(marker)) >= 0:
            line = text.count("\n", 0, at) + 1
            raise Malformed(f"line {line}: an unresolved merge conflict")
    begin = text[_first_term_offset(text) :]
    if begin.startswith("%{"):
        return "mix.lock"
    if _REBAR_HEAD.match(begin) and _ends_with_period(begin):
        return "rebar.lock"
    if _GLEAM.search(text):
        return "manifest.toml"
    raise Malformed("not a complete mix.lock, rebar.lock or manifest.toml")


def _ends_with_period(text: str) -> bool:
    """Whether the last Erlang term is complete. Comments may follow it."""
    end = len(text)
    while end > 0:
        start = text.rfind("\n", 0, end)
        line = text[start + 1 : end].strip()
        if line and not line.startswith("%"):
            return re.search(r"\.\s*+(?:%|\Z)", line) is not None
        end = start
    return False


def _first_term_offset(text: str) -> int:
    """Return the offset of the first term, after whitespace and comments."""
    # The group is atomic, or Python before 3.11.5 would skip the `%{` of a failed repetition.
    begin = re.match(r"(?>\s++|[#%](?!\{)[^\n]*+){0,20000}+", text)
    return begin.end() if begin else 0


def parse(name: str, text: str) -> Lock:
    """Parse a mix.lock, rebar.lock or manifest.toml, detecting the format by name and content.

    Raises Malformed for any other file, such as gleam.toml.
    """
    if len(text) > SIZE_MAX:
        raise Malformed("lock file: too big")
    text = git_names.strip_credentials(text)  # syntax errors quote the text
    if name.endswith(".lock") and _first_term_offset(text) == len(text):
        return Lock("rebar.lock" if name == "rebar.lock" else "mix.lock")
    kind = "manifest.toml" if name.endswith(".toml") else _detect_kind(text)
    releases, external = [], []
    entries = {"mix.lock": _mix, "rebar.lock": _rebar, "manifest.toml": _gleam}[kind](text)
    for count, entry in enumerate(entries, 1):
        if count > ENTRIES_MAX:
            raise Malformed(f"{kind}: too big: more than {ENTRIES_MAX:,} dependencies")
        if isinstance(entry, LockedRelease):
            releases.append(entry)
        else:
            external.append(entry)
    return Lock(kind, tuple(releases), tuple(external))


def _line(term: object) -> int:
    return term.line if isinstance(term, LocatedString) else 1


def _string(term: object) -> str | None:
    """A plain string; None for `nil`, `undefined` and any other term."""
    return str(term) if isinstance(term, str) and not isinstance(term, Atom) else None


def _checksum(term: object, name: str) -> str | None:
    """Validate a checksum: ignoring a damaged one would skip its comparison with the registry."""
    if term is None or term == "" or isinstance(term, Atom):
        return None
    if not isinstance(term, str) or not _CHECKSUM.fullmatch(term):
        raise Malformed(f"the checksum of {name[:60]!r} must have 64 hexadecimal digits")
    return term.lower()


def _invalid_entry(kind: str, entry: object) -> Malformed:
    name = entry[0] if isinstance(entry, tuple) and entry else entry
    return Malformed(f"{kind}: invalid entry: {name[:60] if isinstance(name, str) else 'no name'}")


def _mix(text: str) -> Iterator[LockedRelease | ExternalDependency]:
    entries = elixir_terms.parse(text)
    if not isinstance(entries, list):
        raise Malformed("mix.lock: not a map")
    for entry in entries:
        match entry:
            case (str(app), ("hex", str(name), str(version), *rest)):
                # inner checksum, build tools, dependencies, repository, outer checksum;
                # older versions of Hex write fewer elements
                needs, repository, checksum = [*rest, *[None] * 5][2:5]
                yield LockedRelease(
                    str(name),
                    str(version),
                    _string(repository) or "hexpm",
                    _checksum(checksum, name),
                    _mix_requirements(needs),
                    line=_line(app if isinstance(app, LocatedString) else version),
                )
            case (str(app), ("git", url, commit, *rest)):
                options = _pairs(rest[0]) if rest else {}
                yield ExternalDependency(
                    str(app),
                    "git",
                    _string(url),
                    _string(commit),
                    line=_line(app),
                    directory=_string(options.get("sparse") or options.get("subdir")) or "",
                    submodules=options.get("submodules") == "true",
                )
            case (str(app), (str(source), *_)) if source != "hex":
                yield ExternalDependency(str(app), str(source))
            case _:
                raise _invalid_entry("mix.lock", entry)


def _mix_requirements(entries: object) -> tuple[str, ...] | None:
    """The packages in `[{:app, "~> 1.0", [hex: :package, repo: "hexpm", optional: false]}]`."""
    if not isinstance(entries, list):
        return None
    found = []
    for entry in entries:
        if isinstance(entry, tuple) and entry:
            options = _pairs(entry[2]) if len(entry) == 3 else {}
            found.append(str(options.get("hex", entry[0])))
    return tuple(found)


def _pairs(term: object) -> dict[str, object]:
    """A keyword list or property list as a dictionary."""
    return {
        each[0]: each[1]
        for each in (term if isinstance(term, list) else ())
        if isinstance(each, tuple) and len(each) == 2 and isinstance(each[0], str)
    }


def _rebar(text: str) -> Iterator[LockedRelease | ExternalDependency]:
    head, *rest = elixir_terms.read_terms(text, _ERLANG_TOKEN, _ERLANG_BLANKS)
    entries = head[1] if isinstance(head, tuple) and len(head) == 2 else head
    if not isinstance(entries, list) or len(rest) > 1:
        raise Malformed("rebar.lock: expected one list of dependencies and one of checksums")
    attributes = _pairs(rest[0]) if rest else {}
    if rest and not (isinstance(rest[0], list) and len(attributes) == len(rest[0])):
        raise Malformed("rebar.lock: expected checksums after the list of dependencies")
    checksums = _pairs(attributes.get("pkg_hash_ext"))
    for entry in entries:
        match entry:
            case (str(app), ("pkg" | "'pkg'", str(name), str(version), *_), level):
                checksum = _checksum(checksums.get(app), name)
                yield LockedRelease(
                    str(name), str(version), checksum=checksum, line=_line(app), direct=level == "0"
                )
            case (str(app), ("git" | "git_subdir" as source, url, ("ref", commit), *rest), level):
                yield ExternalDependency(
                    str(app),
                    str(source),
                    _string(url),
                    _string(commit),
                    direct=level == "0",
                    line=_line(app),
                    directory=_string(rest[0]) or "" if rest else "",
                )
            case (str(app), (str(source), *_), level) if source.strip("'") != "pkg":
                yield ExternalDependency(str(app), str(source), direct=level == "0")
            case _:
                raise _invalid_entry("rebar.lock", entry)


def _gleam(text: str) -> Iterator[LockedRelease | ExternalDependency]:
    try:
        manifest, lines = bounded_toml.parse(text, locate="name")
    except Malformed as error:
        raise Malformed(f"manifest.toml: {error}") from None
    packages, required = manifest.get("packages"), manifest.get("requirements")
    if packages is None:
        raise Malformed(
            "not a lock file: it has no list of packages. Gleam's lock file is manifest.toml, beside gleam.toml"
        )
    if not isinstance(packages, list) or not all(isinstance(each, dict) for each in packages):
        raise Malformed("manifest.toml: packages must be a list of tables")
    for package in packages:
        name, version, source = (package.get(key) for key in ("name", "version", "source"))
        if not all(isinstance(each, str) for each in (name, version, source)):
            raise Malformed("manifest.toml: each package must have a name, version and source")
        needs = package.get("requirements")
        requires = tuple(filter(_string, needs)) if isinstance(needs, list) else None
        direct = name in required if isinstance(required, dict) else None
        if source.lower() == "hex":
            checksum = _checksum(package.get("outer_checksum"), name)
            yield LockedRelease(
                name, version, "hexpm", checksum, requires, lines.get(name, 1), direct
            )
        else:
            url, commit = _string(package.get("repo")), _string(package.get("commit"))
            requested = required.get(name) if isinstance(required, dict) else None
            ref = _string(requested.get("ref")) if isinstance(requested, dict) else None
            yield ExternalDependency(
                name, source, url, commit, version, requires, direct, lines.get(name, 1), ref
            )
