"""The params of audit records, for each kind of subject."""

from __future__ import annotations

from hexhub.domain.core import provenance
from hexhub.domain.core.audit import Params, subject_id
from hexhub.domain.core.events import format_timestamp
from hexhub.schema import Account, Key, Organization, Package, Release, User
from hexhub.schema.access_types import Level


def package(row: Package) -> Params:
    """Serialize a package for an audit record."""
    return {
        "id": subject_id(row.created_at),
        "name": row.name,
        "repository": row.repository,
        "meta": {
            "description": row.meta.description,
            "licenses": list(row.meta.licenses),
            "links": row.meta.links,
            "maintainers": list(row.meta.maintainers),
            "extra": row.meta.extra,
        },
    }


def release(of: Package, row: Release) -> Params:
    """Return the params of a release event, with provenance if a CI job published it."""
    retirement, source = row.retirement, row.provenance
    built = (
        {"provenance": provenance.serialize(source)}
        if source and source.kind == provenance.CI
        else {}
    )
    return {
        "package": package(of),
        "release": {
            "id": subject_id(row.created_at),
            "version": row.version,
            "has_docs": row.has_docs,
            "package_id": subject_id(of.created_at),
            "checksum": row.outer_checksum.hex(),
            "meta": {
                "app": row.app,
                "build_tools": list(row.build_tools),
                "elixir": row.elixir,
            },
            "retirement": {"reason": retirement.reason, "message": retirement.message}
            if retirement
            else None,
            "replaced_at": format_timestamp(row.replaced_at) if row.replaced_at else None,
            **built,
        },
    }


def user(row: User) -> Params:
    """Serialize a user for an audit record."""
    return {"id": subject_id(row.created_at), "username": row.username, "handles": row.handles}


def organization(row: Organization) -> Params:
    """Serialize an organization for an audit record."""
    return {"id": subject_id(row.created_at), "name": row.name, "billing_active": True}


def owner(of: Package, level: Level, who: Params) -> Params:
    """Serialize a package ownership for an audit record."""
    return {"package": package(of), "level": level, "user": who}


def key(row: Key) -> Params:
    """Serialize an API key for an audit record, without its secret."""
    owner = Account(row.owner)
    return {
        "id": subject_id(row.created_at),
        "name": row.name,
        "permissions": [{"domain": p.domain, "resource": p.resource} for p in row.permissions],
        "user": {"username": owner.user} if owner.user else None,
        "organization": {"name": owner.org} if owner.org else None,
    }


def email(address: str, *, primary: bool = False, public: bool = False) -> Params:
    """Serialize an email address for an audit record."""
    return {"email": address, "primary": primary, "public": public, "gravatar": False}
