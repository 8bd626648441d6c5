"""Reads hub configuration files and resolves their references to local secrets."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from pathlib import Path

import msgspec

from hexhub.domain.hub_config.rule_validation import rule_problem
from hexhub.errors import Malformed
from hexhub.formats.configuration import hub_config_file
from hexhub.formats.configuration.hub_config_file import Hook, HubFile, Secret, Warn
from hexhub.formats.text import text_file

FILE_MAX = 16 * 1024 * 1024
SECRET_MAX = 4096
ENDINGS = (".yaml", ".yml", ".json")


def read(path: Path, warn: Warn | None = None) -> list[HubFile]:
    """Read a file, or all files in a directory. Raises Malformed with the file name."""
    return [_read(each, warn)[0] for each in _list_files(path)]


def read_with_content(path: Path, warn: Warn | None = None) -> tuple[list[HubFile], str]:
    """Like `read`, plus a text that changes with every edit, even of a comment or a secret."""
    found = [_read(each, warn) for each in _list_files(path)]
    secrets = msgspec.json.encode([file for file, _ in found]).decode()
    return [file for file, _ in found], "\0".join([*(text for _, text in found), secrets])


def stat_files(path: Path) -> list[tuple[str, int, int]]:
    """Return paths, modification times and sizes, for cheap but approximate change detection."""
    try:
        found = [(each, each.stat()) for each in _list_files(path)]
    except (Malformed, OSError):
        return []
    return [(str(each), state.st_mtime_ns, state.st_size) for each, state in found]


def _list_files(path: Path) -> list[Path]:
    if not path.is_dir():
        return [path]
    try:
        found = sorted(_walk(path))
    except OSError as error:
        raise Malformed(f"{error.filename}: {error.strerror}") from None
    if not found:
        raise Malformed(f"{path} has no files that end with {', '.join(ENDINGS)}")
    return found


def _walk(directory: Path) -> Iterator[Path]:
    """Raises OSError for an unreadable entry: skipping it would prune the items that it names."""
    for each in directory.iterdir():
        # Kubernetes keeps the files of a ConfigMap in hidden folders, and links to them.
        if each.name.startswith("."):
            continue
        if each.is_dir() and not each.is_symlink():
            yield from _walk(each)
        elif each.suffix in ENDINGS and stat.S_ISREG(each.stat().st_mode):
            yield each


def _read(path: Path, warn: Warn | None) -> tuple[HubFile, str]:
    try:
        if path.stat().st_size > FILE_MAX:
            raise Malformed(f"is larger than {FILE_MAX >> 20} MB")
        text = text_file.decode(path.read_bytes())
        warn_of_file = warn and (lambda problem: warn(f"{path}: {problem}"))
        file = hub_config_file.read(text, check_rule=rule_problem, warn=warn_of_file)
    except Malformed as error:
        raise type(error)(f"{path}: {error}") from None
    except OSError as error:
        raise Malformed(f"{path}: {error.strerror}") from None
    organizations = {
        name: organization
        and msgspec.structs.replace(organization, hooks=_with_secrets(organization.hooks, path))
        for name, organization in (file.organizations or {}).items()
    }
    hooks = _with_secrets(file.hooks, path)
    upstreams = {
        name: msgspec.structs.replace(each, key=each.key and _resolve_secret(each.key, path))
        for name, each in (file.upstreams or {}).items()
    }
    resolved = msgspec.structs.replace(
        file, organizations=organizations or None, hooks=hooks, upstreams=upstreams or None
    )
    return resolved, text


def _with_secrets(hooks: dict[str, Hook] | None, beside: Path) -> dict[str, Hook] | None:
    return hooks and {
        name: msgspec.structs.replace(
            hook,
            url=_resolve_secret(hook.url, beside) if isinstance(hook.url, Secret) else hook.url,
            secret=hook.secret and _resolve_secret(hook.secret, beside),
        )
        for name, hook in hooks.items()
    }


def _resolve_secret(secret: Secret, beside: Path) -> Secret:
    """Resolve a secret reference. If the value is missing, the hub decides whether it is needed."""
    value = os.environ.get(secret.env, "") if secret.env else ""
    if secret.file:
        try:
            with (beside.parent / secret.file).open("rb") as file:
                value = text_file.decode(file.read(SECRET_MAX))
        except OSError:
            value = ""
        except Malformed as error:
            raise Malformed(f"{secret.file}: {error}") from None
    return msgspec.structs.replace(secret, value=value.strip() or None)
