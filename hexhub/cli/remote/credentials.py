"""Stores the result of `hexhub login`, in one private file per hub."""

from __future__ import annotations

import fcntl
import hashlib
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import msgspec

from hexhub.cli.common.failures import Failed
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.runtime.local import private_files


class Login(msgspec.Struct, frozen=True):
    """The tokens of a session, and the connection options that were given at login."""

    url: str
    access_token: str
    refresh_token: str
    expires_at: float
    ca_file: str | None = None
    allow_http: bool = False
    default: bool = False
    """Whether `login --default` chose this hub for commands that name no target."""


def credentials_directory() -> Path:
    """Return the directory of the credential files. XDG ignores a relative path."""
    configured = Path(os.environ.get("XDG_CONFIG_HOME", ""))
    base = configured if configured.is_absolute() else Path(os.path.expanduser("~/.config"))
    return base / "hexhub" / "credentials"


def stored_urls() -> list[str]:
    """Return the URLs of all hubs with a stored login."""
    logins = map(_read, credentials_directory().glob("*.json"))
    return sorted(login.url for login in logins if login)


def default_urls() -> list[str]:
    """Return the hubs that `login --default` chose. Only concurrent logins leave several."""
    urls = []
    with suppress(OSError):
        for path in credentials_directory().glob("*.json"):
            with suppress(Failed):  # an unreadable login must not fail a local command
                if (login := _read(path)) and login.default:
                    urls.append(login.url)
    return urls


def clear_defaults(*, except_url: str) -> None:
    """Withdraw the choice of every other default hub, and retain its login. Raises Failed."""
    for url in set(default_urls()) - {except_url}:
        file = CredentialFile(url)
        with file.lock():
            if login := file.read():
                file.write(msgspec.structs.replace(login, default=False))


class CredentialFile:
    """The stored login for one hub. Writers hold `lock`; readers need no lock."""

    def __init__(self, url: str) -> None:
        name = hashlib.sha256(url.encode()).hexdigest()[:32]
        self.path = credentials_directory() / f"{name}.json"

    def read(self) -> Login | None:
        """Return the login, or None if there is none. Raises Failed."""
        return _read(self.path)

    @contextmanager
    def lock(self) -> Iterator[None]:
        """Exclude other processes and threads. Raises Failed if the directory is not writable."""
        with ExitStack() as stack:
            with self._write_errors():
                self.path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
                # A separate file, because `write` replaces the credential file's inode.
                descriptor = os.open(self.path.with_suffix(".lock"), os.O_RDWR | os.O_CREAT, 0o600)
                stack.callback(os.close, descriptor)
                fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield

    def write(self, login: Login) -> None:
        """Replace the file atomically. Raises Failed."""
        with self._write_errors():
            private_files.replace(self.path, msgspec.json.encode(login).decode())

    def delete(self) -> None:
        """Delete the file. Raises Failed."""
        with self._write_errors():
            self.path.unlink(missing_ok=True)

    @contextmanager
    def _write_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise Failed(
                f"cannot write credentials in {self.path.parent} ({error.strerror}): "
                "set XDG_CONFIG_HOME to a writable directory, or use HEXHUB_API_KEY"
            ) from None


def _read(path: Path) -> Login | None:
    try:
        return msgspec.json.decode(path.read_bytes(), type=Login)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError as error:
        raise Failed(f"cannot read the credentials in {path}: {error.strerror}") from None
    except DECODE_ERRORS:
        raise Failed(f"{path} is corrupt: delete it and run `hexhub login` again") from None
