"""SCIM user and group resources, and their conversion to and from rows."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import datetime
from typing import Annotated, Any

import msgspec
from pydantic import Field
from scim2_models import (
    URN,
    AuthenticationScheme,
    Bulk,
    CaseExact,
    ChangePassword,
    ComplexAttribute,
    ETag,
    Filter,
    InvalidValueException,
    Meta,
    Mutability,
    Patch,
    Reference,
    Required,
    Resource,
    ResourceType,
    Schema,
    ScimPolicy,
    ScimProvider,
    ServiceProviderConfig,
    Sort,
    Uniqueness,
)

from hexhub.formats.text.control_characters import has_controls
from hexhub.schema import ScimGroup, ScimUser

RESULTS_MAX = 200
TEXT_LENGTH_MAX = 255
ATTRIBUTES_SIZE_MAX = 16 * 1024
"""Maximum size in bytes of a user's optional attributes."""
SURROGATE = re.compile("[\ud800-\udfff]")
"""JSON can hold half of a surrogate pair, which UTF-8 cannot encode."""
STORED_ATTRIBUTES = ("name", "displayName", "emails")


class Name(ComplexAttribute):
    formatted: str | None = None
    """The full name, formatted for display."""
    family_name: str | None = None
    """The family name."""
    given_name: str | None = None
    """The given name."""


class Email(ComplexAttribute):
    value: str | None = None
    """The email address. Internal domains are accepted."""
    type: str | None = None
    """Such as work or home."""
    primary: bool | None = None
    """Whether this is the primary email address."""


class User(Resource[Any]):
    """A user account."""

    __schema__ = URN("urn:ietf:params:scim:schemas:core:2.0:User")

    user_name: Annotated[str | None, Uniqueness.server, Required.true] = None
    """The username in the identity provider. A new account's name is derived from it."""
    name: Name | None = None
    """The parts of the person's name."""
    display_name: str | None = None
    """The user's display name."""
    active: bool | None = None
    """False suspends the account with its keys."""
    emails: list[Email] | None = None
    """Email addresses."""


class GroupMember(ComplexAttribute):
    value: Annotated[str | None, Mutability.immutable, CaseExact.true] = None
    """The id of a user."""
    ref: Annotated[Reference[User] | None, Mutability.immutable] = Field(
        None, serialization_alias="$ref", validation_alias="$ref"
    )
    """The URI of the user."""
    display: str | None = None
    """The member's display name. Not stored."""


class Group(Resource[Any]):
    """A group of users."""

    __schema__ = URN("urn:ietf:params:scim:schemas:core:2.0:Group")

    display_name: Annotated[str | None, Required.true] = None
    """The group name, as used by `hexhub sso map`."""
    members: list[GroupMember] | None = None
    """The group's members."""


def provider(url: str) -> ScimProvider:
    """Describe the service's capabilities, and tolerate Entra ID's nonstandard requests."""
    config = ServiceProviderConfig(
        documentation_uri=Reference(f"{url}/help"),
        patch=Patch(supported=True),
        bulk=Bulk(supported=False, max_operations=0, max_payload_size=0),
        filter=Filter(supported=True, max_results=RESULTS_MAX),
        change_password=ChangePassword(supported=False),
        sort=Sort(supported=False),
        etag=ETag(supported=False),
        authentication_schemes=[
            AuthenticationScheme(
                type=AuthenticationScheme.Type.oauthbearertoken,
                name="Bearer token",
                description="The token that hexhub sso scim-token prints",
            )
        ],
    )
    return ScimProvider(
        models=[User, Group, Schema, ResourceType, ServiceProviderConfig],
        resource_types=[ResourceType.from_resource(User), ResourceType.from_resource(Group)],
        config=config,
        policy=ScimPolicy(
            unknown=ScimPolicy.Unknown.ignore,
            remove_value_as_filter=ScimPolicy.RemoveValue.apply,
            unmatched_path_filter=ScimPolicy.UnmatchedPathFilter.create,
        ),
    )


def user(row: ScimUser) -> User:
    """Convert a row to a SCIM user."""
    return User.model_validate(
        {
            **row.attributes,
            "schemas": [str(User.__schema__)],
            "id": row.id,
            "externalId": row.external_id,
            "userName": row.user_name,
            "active": None if row.active_removed else row.active,
            "meta": _meta("User", row),
        }
    )


def group(row: ScimGroup, members: Iterable[str] | None) -> Group:
    """Convert a row to a SCIM group. Members are omitted if `members` is None."""
    shown = None if members is None else [{"value": id, "$ref": f"Users/{id}"} for id in members]
    return Group.model_validate(
        {
            "schemas": [str(Group.__schema__)],
            "id": row.id,
            "externalId": row.external_id,
            "displayName": row.display_name,
            "members": shown or None,
            "meta": _meta("Group", row),
        }
    )


def _meta(kind: str, row: ScimUser | ScimGroup) -> Meta:
    return Meta(
        resource_type=kind,
        created=row.created_at,
        last_modified=row.updated_at,
        version=version(row.version),
    )


def version(number: int) -> str:
    """Format a resource's version number as a weak ETag."""
    return f'W/"{number}"'


def parse_version(version: str | None) -> int:
    """Parse the expected row version from an ETag; 0 if there is none."""
    return int(version[3:-1]) if version else 0


def user_row(shown: User, id: str, version: int, now: datetime, created_at: datetime) -> ScimUser:
    """Convert a SCIM user to a row. Raises InvalidValueException."""
    dumped = shown.model_dump()
    attributes = {name: dumped[name] for name in STORED_ATTRIBUTES if name in dumped}
    if len(msgspec.msgpack.encode(attributes)) > ATTRIBUTES_SIZE_MAX:
        raise InvalidValueException(detail=f"user attributes exceed {ATTRIBUTES_SIZE_MAX} bytes")
    return ScimUser(
        id=id,
        user_name=_required("userName", shown.user_name),
        external_id=_text("externalId", shown.external_id),
        active=shown.active,
        attributes=attributes,
        version=version,
        created_at=created_at,
        updated_at=now,
    )


def group_row(
    shown: Group, id: str, version: int, now: datetime, created_at: datetime
) -> ScimGroup:
    """Convert a SCIM group to a row. Raises InvalidValueException."""
    return ScimGroup(
        id=id,
        display_name=_required("displayName", shown.display_name),
        external_id=_text("externalId", shown.external_id),
        version=version,
        created_at=created_at,
        updated_at=now,
    )


def members_of(shown: Group) -> dict[str, None]:
    """The ids of a group's members, in order."""
    return dict.fromkeys(one.value for one in shown.members or () if one.value)


def _required(name: str, value: str | None) -> str:
    text = _text(name, value)
    if text is None:
        raise InvalidValueException(detail=f"{name} is missing")
    return text


def _text(name: str, value: str | None) -> str | None:
    """Validate a single-line string. An empty one counts as missing."""
    if not value:
        return None
    if len(value) > TEXT_LENGTH_MAX or has_controls(value) or SURROGATE.search(value):
        raise InvalidValueException(
            detail=f"{name} must be one line of at most {TEXT_LENGTH_MAX} characters"
        )
    return value
