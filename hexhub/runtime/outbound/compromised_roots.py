"""Finds root certificate authorities under which anyone can issue a certificate."""

from __future__ import annotations

import binascii
import os
import re
import ssl
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from hexhub.runtime.outbound import trust_store

PUBLIC_KEYS = {
    "emSign ECC Root CA - G3 (CVE-2026-111943)": bytes.fromhex(
        "23a50cb82d12f528f3b1b2dde20212809e395f494d9fc925"
        "345974ecbb061ce7c072afe8ae2fe141548714a84ab2e87c"
    ),
}
"""The X coordinate of each key, which a reissued or cross-signed certificate also contains."""

_HASHED_NAME = re.compile(r"[0-9a-f]{8}\.[0-9]{1,4}")


def find_in_files(ca_file: Path | None) -> dict[str, list[str]]:
    """Return each compromised root that a new context would trust, with the files that have it."""
    found: dict[str, list[str]] = {}
    for file in dict.fromkeys(_trusted_files(ca_file)):
        for name in _identify(_read_certificates(file)):
            found.setdefault(name, []).append(str(file))
    return found


def find_in_memory() -> list[str]:
    """Return the compromised roots that this process has loaded, even if no file has them now."""
    return _identify(trust_store.loaded_certificates())


def _identify(certificates: Iterable[bytes]) -> list[str]:
    # Not parsed, because system stores have certificates that a strict parser rejects.
    content = b"".join(certificates)
    return [name for name, key in PUBLIC_KEYS.items() if key in content]


def _trusted_files(ca_file: Path | None) -> Iterator[Path]:
    paths = ssl.get_default_verify_paths()
    if paths.cafile is not None:
        yield Path(paths.cafile)
    # OpenSSL accepts a list of directories, for which `paths.capath` is None.
    directories = os.environ.get(paths.openssl_capath_env, paths.openssl_capath)
    for directory in filter(None, directories.split(os.pathsep)):
        with suppress(OSError):
            files = sorted(Path(directory).iterdir())
            yield from (file for file in files if _HASHED_NAME.fullmatch(file.name))
    if ca_file is not None:
        yield ca_file


def _read_certificates(file: Path) -> Iterator[bytes]:
    """Skip unreadable content, from which OpenSSL loads no authority either."""
    with suppress(OSError):
        for block in file.read_bytes().split(b"-----BEGIN ")[1:]:
            label, _, rest = block.partition(b"-----")
            if label.endswith(b"CERTIFICATE"):
                with suppress(binascii.Error):
                    yield binascii.a2b_base64(rest.partition(b"-----")[0])
