"""Reads raw setting values from flags, the environment and the settings file.

Precedence, highest first: flags, `HEXHUB_<NAME>`, the bare variable name, the same two in the
environment of the addressed node, the files. An empty value counts as unset.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from hexhub.config.launch import Launch
from hexhub.config.settings import Declaration, declared
from hexhub.errors import CannotStart, Malformed
from hexhub.formats.text import text_file
from hexhub.formats.text.spelling import nearest

PREFIX = "HEXHUB_"
_FILE = "_file"
_MOST_BYTES = 1 << 20

# HEXHUB_CONFIG names the file; HEXHUB_KEY is the variable for a key in printed client commands.
# The others configure the command line as a client of a remote hub.
_OTHER_WORDS = frozenset({"config", "key", "hub", "hub_ca_file", "hub_allow_http", "api_key"})
# Kubernetes injects variables for every Service, including those named hexhub or hexhub-*.
_FROM_KUBERNETES = re.compile(r"(service|port)_.*|.+_service_(host|port.*)|.+_port_[0-9]+_.*")
_PORT_FROM_KUBERNETES = re.compile(r"(tcp|udp|sctp)://")


@dataclass(frozen=True, slots=True)
class Source:
    """The raw values of one source, keyed by field name, legacy name or `<secret>_file`.

    `label` gives a key's spelling for errors, and `kind` gives its source for `config show`.
    `directory` is the base of its relative paths, if that is not the checkout.
    """

    texts: Mapping[str, str]
    label: Callable[[str], str]
    kind: Callable[[str], str]
    directory: Path | None = None


@dataclass(frozen=True, slots=True)
class RawValue:
    """A raw value, its name for errors, and its source for `config show`."""

    text: str
    label: str
    kind: str
    directory: Path
    file: Path | None = None
    """The secret file that contains the value."""


def keys(name: str, about: Declaration) -> tuple[str, ...]:
    """The names of a setting, its current one first."""
    return (name, *(older.lower() for older in about.older))


def _known() -> dict[str, Declaration]:
    """Every valid key in a source."""
    known: dict[str, Declaration] = {}
    for name, about in declared().items():
        for key in keys(name, about):
            known[key] = about
            if about.secret:
                known[key + _FILE] = about
    return known


def _of_flags(flags: Mapping[str, str]) -> Source:
    texts = {name.lower().replace("-", "_"): text for name, text in flags.items()}

    def label(key: str) -> str:
        return "--" + key.replace("_", "-")

    return Source(texts, label, lambda key: f"flag {label(key)}")


def _of_environment(prefix: str, texts: Mapping[str, str]) -> Source:
    def label(key: str) -> str:
        return prefix + key.upper()

    return Source(texts, label, lambda key: f"environment {label(key)}")


def _of_launch(prefix: str, texts: Mapping[str, str], launch: Launch) -> Source:
    origins = {name.upper(): variable.origin for name, variable in launch.variables.items()}

    def kind(key: str) -> str:
        return origins.get(prefix + key.upper(), "")

    def label(key: str) -> str:
        return prefix + key.upper() + (f" ({kind(key)})" if kind(key) else "")

    return Source(texts, label, kind, launch.directory)


def _prefixed(environ: Mapping[str, str]) -> dict[str, str]:
    texts: dict[str, str] = {}
    for name, text in environ.items():
        if not name.startswith(PREFIX):
            continue
        key = name.removeprefix(PREFIX).lower()
        if key in _OTHER_WORDS or _is_from_kubernetes(key, text):
            continue
        texts[key] = text
    return texts


def _is_from_kubernetes(key: str, text: str) -> bool:
    if _FROM_KUBERNETES.fullmatch(key):
        return True
    return key.split("_")[-1] == "port" and _PORT_FROM_KUBERNETES.match(text) is not None


def _bare(environ: Mapping[str, str], known: Mapping[str, Declaration]) -> dict[str, str]:
    return {
        key: environ[key.upper()]
        for key, about in known.items()
        if about.bare and key.upper() in environ
    }


def _of_file(path: Path) -> Source:
    """Raises CannotStart when the file cannot be read or contains anything but settings."""
    import tomllib  # deferred for startup time: most commands have no settings file

    text = read(path, "settings file")
    try:
        entries = tomllib.loads(text)
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        if str(error).startswith("Cannot overwrite a value"):  # tomllib does not name the key
            _refuse_duplicate(text, path)
        raise CannotStart(f"the settings file {path} is not TOML: {error}") from error
    texts: dict[str, str] = {}
    names: dict[str, str] = {}
    for name, value in entries.items():
        # Accept both `url` and `HEXHUB_URL`, the spelling in the documentation.
        key = name.lower().removeprefix(PREFIX.lower())
        if key in names:
            raise CannotStart(f"{names[key]} and {name} in {path} are the same setting: remove one")
        names[key] = name
        texts[key] = _toml_to_text(name, value, path)
    return Source(texts, lambda key: f"{names.get(key, key)} in {path}", lambda key: f"file {path}")


def _refuse_duplicate(text: str, path: Path) -> None:
    """Raise CannotStart if two lines assign the same key."""
    lines: dict[str, int] = {}
    for number, line in enumerate(text.split("\n"), 1):
        found = re.match(r"""\s*["']?([\w-]+)["']?\s*=\s*[^=\s]""", line)
        if found and (first := lines.setdefault(found[1], number)) != number:
            raise CannotStart(
                f"{found[1]} is set twice in {path}, on lines {first} and {number}: remove one"
            )


def _toml_to_text(key: str, value: object, path: Path) -> str:
    """Convert a TOML value to environment variable syntax."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, str | int):
        return str(value)
    if isinstance(value, list) and all(isinstance(item, str) for item in value):
        return ",".join(value)
    if isinstance(value, dict):
        raise CannotStart(
            f"{path} must not have sections: remove the line [{key}] and keep the settings below it"
        )
    raise CannotStart(
        f"{key} in {path} must be a string, an integer, a boolean or a list of strings"
    )


def read(path: Path, what: str, decode: Callable[[bytes], str] = text_file.decode) -> str:
    """Read a settings or secret file. Raises CannotStart, calling the file `what`."""
    try:
        with path.open("rb") as file:
            content = file.read(_MOST_BYTES + 1)
        if len(content) > _MOST_BYTES:
            raise CannotStart(f"the {what} {path} is larger than {_MOST_BYTES} bytes")
        return decode(content)
    except OSError as error:
        raise CannotStart(f"the {what} {path} cannot be read: {error.strerror}") from error
    except Malformed as error:
        raise CannotStart(f"the {what} {path}: {error}") from error


def read_sources(
    environ: Mapping[str, str],
    files: Sequence[Path],
    flags: Mapping[str, str],
    launch: Launch | None = None,
) -> tuple[Source, ...]:
    """Read all sources, highest precedence first. Raises CannotStart for unknown settings."""
    known = _known()
    sources = [
        _of_flags(flags),
        _of_environment(PREFIX, _prefixed(environ)),
        _of_environment("", _bare(environ, known)),
    ]
    if launch is not None:
        sources.append(_of_launch(PREFIX, _prefixed(launch.environ), launch))
        sources.append(_of_launch("", _bare(launch.environ, known), launch))
    directory = None if launch is None else launch.directory
    sources += [replace(_of_file(file), directory=directory) for file in files]
    for source in sources:
        for key in source.texts:
            if key not in known:
                _refuse_unknown(source, key, known)
    return tuple(sources)


def find_misspelled(names: Iterable[str]) -> dict[str, str]:
    """Map the unprefixed variables that have no effect, but resemble a setting, to that setting.

    They are not errors, because they may be meant for another program.
    """
    known = _known()
    spellings = {
        key: key.upper() if about.bare else PREFIX + key.upper() for key, about in known.items()
    }
    found = {}
    for name in names:
        # A single word, such as HOST or TITLE, is too common to indicate a mistake.
        if name.isupper() and "_" in name and not name.startswith(PREFIX):
            near = difflib.get_close_matches(name[:100].lower(), spellings, n=1, cutoff=0.92)
            if near and spellings[near[0]] != name:
                found[name] = spellings[near[0]]
    return found


def _refuse_unknown(source: Source, key: str, known: Mapping[str, Declaration]) -> None:
    near = nearest(key, known)  # without the prefix, which would make all names alike
    hint = f" (did you mean {source.label(near)}?)" if near else ""
    raise CannotStart(f"{source.label(key)} is not a setting{hint}")


def find(
    name: str, about: Declaration, sources: tuple[Source, ...], checkout: Path
) -> RawValue | None:
    """Return a setting's raw value from the first source that has it. Raises CannotStart."""
    for source in sources:
        directory = source.directory or checkout
        for key in keys(name, about):
            text = source.texts.get(key, "").strip()
            file = source.texts.get(key + _FILE, "").strip() if about.secret else ""
            if text and file:
                raise CannotStart(f"set one of {source.label(key)} and {source.label(key + _FILE)}")
            if text:
                return RawValue(text, source.label(key), source.kind(key), directory)
            if file:
                return _from_secret_file(directory / file, source, key + _FILE)
    return None


def _from_secret_file(path: Path, source: Source, key: str) -> RawValue:
    text = read(path, f"file of {source.label(key)},").strip()
    if not text:
        raise CannotStart(f"{source.label(key)}: {path} is empty")
    return RawValue(text, source.label(key), source.kind(key), path.parent, path)
