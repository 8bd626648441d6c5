"""Marks a registry payload as partial: a name or release that it omits may still exist.

The mark is part of the signed payload, so it survives proxies, caches and exports. It is an extra
`repository` field at the start. Protobuf decoders use a field's last value, so clients ignore it,
and so does 0.6.0, which rejects a list with an unknown field.
"""

from __future__ import annotations

from hexhub.formats.repository import registry as wire

_VALUE = b"\x0ehexhub:partial"
LIST_MARK = b"\x12" + _VALUE  # field 2 of `names` and `versions`
PACKAGE_MARK = b"\x1a" + _VALUE  # field 3 of `packages/NAME`


class _PartialPackage(wire.RegistryPackage):
    """`dataclasses.replace` retains the class, so every derived entry is partial too."""

    __slots__ = ()


def decode_package(payload: bytes) -> wire.RegistryPackage:
    """Decode `packages/NAME` with its mark. Raises Malformed."""
    found = wire.decode_package(payload)
    if not payload.startswith(PACKAGE_MARK):
        return found
    return _PartialPackage(found.name, found.repository, found.releases, found.advisories)


def is_partial(package: wire.RegistryPackage) -> bool:
    """Whether an entry from `decode_package` has the mark."""
    return isinstance(package, _PartialPackage)


def mark_package(payload: bytes) -> bytes:
    """Add the mark to the payload of `packages/NAME`, unless it has one."""
    return PACKAGE_MARK + payload.removeprefix(PACKAGE_MARK)
