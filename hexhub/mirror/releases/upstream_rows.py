"""Converts upstream releases to `Release` rows, so that pages render them like hosted ones."""

from __future__ import annotations

from datetime import datetime

from hexhub.formats.repository import registry as wire
from hexhub.schema import PUBLIC, Release, Requirement, Retirement


def to_release_row(
    package: str, given: wire.RegistryRelease, docs_checksum: bytes | None, now: datetime
) -> Release:
    """Build a row from a registry release. A missing publication time defaults to `now`."""
    published = given.published_at or now
    return Release(
        repository=PUBLIC,
        package=package,
        version=given.version,
        inner_checksum=given.inner_checksum,
        outer_checksum=given.outer_checksum or bytes(32),
        size=0,
        app=package,
        build_tools=(),
        requirements=tuple(map(_requirement, given.dependencies)),
        retirement=_retirement(given.retired) if given.retired else None,
        docs_checksum=docs_checksum,
        created_at=published,
        updated_at=published,
    )


def _requirement(given: wire.Dependency) -> Requirement:
    return Requirement(
        repository=given.repository or PUBLIC,
        package=given.package,
        app=given.app or given.package,
        requirement=given.requirement,
        optional=bool(given.optional),
    )


def _retirement(given: wire.Retired) -> Retirement:
    try:
        reason = wire.RetirementReason(given.reason).name.lower()
    except ValueError:
        reason = "other"
    return Retirement(reason=reason, message=given.message)
