"""TLS for the public port. Reloads the certificate when its files change."""

from __future__ import annotations

import asyncio
import ssl
from pathlib import Path

import structlog

from hexhub.errors import CannotStart
from hexhub.runtime.task_runner import Task

RELOAD_INTERVAL_S = 10.0


class Certificates:
    """A context for the listening socket. New connections use the newest valid pair of files."""

    def __init__(self, certificate: Path, key: Path) -> None:
        """Raises CannotStart if the files are unreadable or the key does not match."""
        self._files = (certificate, key)
        self._seen = self._state()
        self._problem: str | None = None
        self.look_now = asyncio.Event()
        """Set it to check the files now."""
        try:
            self.context = self._newest = self._load_context()
        except (OSError, ssl.SSLError) as error:
            raise CannotStart(f"TLS_CERT and TLS_KEY: {_error_message(error)}") from None
        self.context.sni_callback = self._use_newest

    def _use_newest(
        self, connection: ssl.SSLSocket | ssl.SSLObject, name: str | None, _: ssl.SSLContext
    ) -> None:
        """Select the newest context for each handshake.

        A context in use is never modified: a new key with the old certificate would fail.
        """
        connection.context = self._newest

    def _load_context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.set_alpn_protocols(["http/1.1"])
        # An encrypted key would otherwise prompt for its password on the terminal.
        context.load_cert_chain(*self._files, password=_no_password)
        return context

    def _state(self) -> tuple[tuple[int, int, int] | None, ...]:
        found: list[tuple[int, int, int] | None] = []
        for path in self._files:
            try:
                state = path.stat()
                found.append((state.st_ino, state.st_mtime_ns, state.st_size))
            except OSError:
                found.append(None)
        return tuple(found)

    def reload_if_changed(self) -> bool:
        """Reload the certificate and key if they changed, and return whether they did.

        An invalid pair raises CannotStart, once per change, and the previous pair stays in use.
        """
        state = self._state()
        if state == self._seen:
            return False
        self._seen = state
        try:
            self._newest = self._load_context()
        except (OSError, ssl.SSLError) as error:
            raise CannotStart(f"the new TLS_CERT and TLS_KEY: {_error_message(error)}") from None
        return True

    def task(self) -> Task:
        """Return the task that loads a renewed certificate. An invalid one is not used."""
        return Task(
            "tls_certificate",
            self._reload,
            RELOAD_INTERVAL_S,
            wake=self.look_now,
            while_inactive=True,
        )

    async def _reload(self) -> None:
        log = structlog.get_logger()
        try:
            if await asyncio.to_thread(self.reload_if_changed):
                self._problem = None
                log.info("TLS certificate reloaded", path=str(self._files[0]))
        except CannotStart as error:
            log.error("TLS certificate reload failed; using the previous one", reason=str(error))
            self._problem = str(error)
        if self._problem is not None:  # the task must not report success while the pair is invalid
            raise CannotStart(self._problem)


def _no_password() -> str:
    raise ssl.SSLError("the key has a password; provide an unencrypted key")


def _error_message(error: OSError) -> str:
    return str(error.strerror or error)
