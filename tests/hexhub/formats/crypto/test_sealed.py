"""Encrypted values of every version require their secret and purpose."""

from __future__ import annotations

import pytest

from hexhub.errors import Malformed
from hexhub.formats.crypto import sealed

NONCE = bytes(range(12))


def test_a_new_version_is_written_once_every_member_reads_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    old = sealed.wrap(b"root", "a purpose", b"value", NONCE, 7)
    monkeypatch.setattr(sealed, "SINCE", {1: 1, 2: 7})
    still_old = sealed.wrap(b"root", "a purpose", b"value", NONCE, 6)
    new = sealed.wrap(b"root", "a purpose", b"value", NONCE, 7)
    assert (old[0], still_old[0], new[0]) == (1, 1, 2)
    for wrapped in (old, still_old, new):
        assert sealed.unwrap(b"root", "a purpose", wrapped) == b"value"
    monkeypatch.setattr(sealed, "SINCE", {1: 1})
    with pytest.raises(Malformed, match="newer version"):
        sealed.unwrap(b"root", "a purpose", new)


@pytest.mark.parametrize("wrapped", [b"", b"\x00", b"\x01", b"\x01" + NONCE])
def test_a_malformed_encrypted_value_is_rejected(wrapped: bytes) -> None:
    with pytest.raises(Malformed):
        sealed.unwrap(b"root", "a purpose", wrapped)
