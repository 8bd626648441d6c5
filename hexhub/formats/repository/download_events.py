"""The credential and the release of a download, in the form that reader processes also use."""

from __future__ import annotations

import re
from typing import NamedTuple, TypeAlias

IP_LENGTH_MAX = 64
"""A forwarded IPv6 address can have a zone of any length."""


def credential_identity(kind: str, id: str, name: str) -> str:
    """Return the text that names a credential in the logs and the history. A password has none.

    A CI job is named by its source repository, because it can match several publishers.
    """
    return "" if kind == "password" else f"{kind}:{name if kind == 'publisher' else id}"


def key_identity(text: str) -> str | None:
    """Return the identity that `key:ID` from a log, or the bare ID from a CSV file, stands for."""
    found = re.fullmatch(r"(?:key:)?([0-9a-f]{16})", text.strip().lower())
    return f"key:{found[1]}" if found else None


class Downloader(NamedTuple):
    """The long-lived source of a request's credential."""

    owner: str
    """`user:NAME` or `org:NAME`. Empty for a CI job that cannot be attributed to one account."""
    kind: str
    """`key`, `oauth`, `publisher` or `password`."""
    credential: str
    """An ID that distinguishes credentials of the same name."""
    name: str


class DownloadedRelease(NamedTuple):
    """A hosted or mirrored release."""

    repository: str
    package: str
    version: str
    mirrored: bool
    organization: str
    """The organization that governed the package at the time, if any."""


DownloadEvent: TypeAlias = tuple[Downloader, DownloadedRelease, str]
"""The last item is the client's IP address."""


class HistoryEntry(NamedTuple):
    """A result of a history query. The field names are the JSON keys and the CSV columns."""

    repository: str
    package: str
    version: str
    source: str
    owner: str
    credential_type: str
    credential_name: str
    credential_id: str
    first_day: str
    last_day: str
    last_ip: str

    @property
    def credential(self) -> str:
        """The credential's identity, which is not a CSV column."""
        return credential_identity(self.credential_type, self.credential_id, self.credential_name)
