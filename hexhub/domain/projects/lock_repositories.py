"""Infers the repository of a release in a rebar.lock, which names none."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from cluster import View
from hexhub.domain.catalog import packages
from hexhub.domain.rules import package_sources
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.schema import PUBLIC, CachedFile, Package, Removed


def infer(view: View, locked: LockedRelease, organizations: Sequence[str]) -> LockedRelease:
    """Return a rebar.lock entry with its inferred private repository, or else unchanged.

    Matches by checksum, then by name unless a public package has it. Earlier organizations win.
    Matching by name lets the check report a removed release or a wrong checksum.
    """
    name, version = locked.name, locked.version
    public = packages.get_release(view, PUBLIC, name, version)
    if public is not None and locked.checksum in (None, public.outer_checksum.hex()):
        return locked
    with_version, with_name, clashes = [], [], False
    for each in organizations:
        release = packages.get_release(view, each, name, version)
        package = view.get(Package, each, name)
        removed = view.get(Removed, each, name, version) or view.get(Removed, each, name, "")
        checksums = [release.outer_checksum] if release else removed.objects if removed else ()
        if locked.checksum and bytes.fromhex(locked.checksum) in checksums:
            return replace(locked, repository=each)
        if release or removed:
            with_version.append(each)
        if package is not None:
            with_name.append(each)
            clashes = clashes or package.clash == "exists"
    candidates = with_version or with_name
    if not candidates or clashes or _is_public_name(view, name):
        return locked
    return replace(locked, repository=candidates[0])


def _is_public_name(view: View, name: str) -> bool:
    claims = package_sources.claims(view, name)
    return (
        any(each.repository == PUBLIC for each in claims.packages)
        or view.get(CachedFile, f"packages/{name}") is not None
        or "upstream" in claims.exceptions.values()
    )
