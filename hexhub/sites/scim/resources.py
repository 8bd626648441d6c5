"""Users and groups as SCIM shows them, and as the tables hold them."""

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

from hexhub.formats.control_characters import has_controls
from hexhub.schema import ScimGroup, ScimUser

RESULTS_MAX = 200
TEXT_LENGTH_MAX = 255
ATTRIBUTES_SIZE_MAX = 16 * 1024
"""Bytes that may be said of somebody beside their name."""
SURROGATE = re.compile("[\ud800-\udfff]")
"""JSON can hold half of a surrogate pair, which UTF-8 cannot encode."""
KEPT = ("name", "displayName", "emails")


class Name(ComplexAttribute):
    formatted: str | None = None
    """The full name, as it is shown."""
    family_name: str | None = None
    """The family name."""
    given_name: str | None = None
    """The given name."""


class Email(ComplexAttribute):
    value: str | None = None
    """The address. Those of internal domains count, too."""
    type: str | None = None
    """Such as work or home."""
    primary: bool | None = None
    """Whether it is the preferred one."""


class User(Resource[Any]):
    """Somebody who works at the company."""

    __schema__ = URN("urn:ietf:params:scim:schemas:core:2.0:User")

    user_name: Annotated[str | None, Uniqueness.server, Required.true] = None
    """What the directory calls the person. A new account is named after it."""
    name: Name | None = None
    """The parts of the person's name."""
    display_name: str | None = None
    """The name as it is shown."""
    active: bool | None = None
    """False suspends the account with its keys."""
    emails: list[Email] | None = None
    """E-mail addresses."""


class GroupMember(ComplexAttribute):
    value: Annotated[str | None, Mutability.immutable, CaseExact.true] = None
    """The id of a user."""
    ref: Annotated[Reference[User] | None, Mutability.immutable] = Field(
        None, serialization_alias="$ref", validation_alias="$ref"
    )
    """The address of the user."""
    display: str | None = None
    """What the directory calls the user; not kept."""


class Group(Resource[Any]):
    """A group of people."""

    __schema__ = URN("urn:ietf:params:scim:schemas:core:2.0:Group")

    display_name: Annotated[str | None, Required.true] = None
    """The name, by which `hexhub sso map` knows the group."""
    members: list[GroupMember] | None = None
    """The users in it."""


def provider(url: str) -> ScimProvider:
    """What this hub says of itself, and what it takes that the standard would not: Entra ID sends it."""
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
    """Somebody as SCIM shows them."""
    return User.model_validate(
        {
            **row.attributes,
            "schemas": [str(User.__schema__)],
            "id": row.id,
            "externalId": row.external_id,
            "userName": row.user_name,
            "active": row.active,
            "meta": _meta("User", row),
        }
    )


def group(row: ScimGroup, members: Iterable[str] | None) -> Group:
    """A group as SCIM shows it; None: without its members."""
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
    return f'W/"{number}"'


def number(version: str | None) -> int:
    """The version that a row has to have; 0: none."""
    return int(version[3:-1]) if version else 0


def user_row(shown: User, id: str, version: int, now: datetime, created_at: datetime) -> ScimUser:
    """Somebody as the tables hold them. Raises InvalidValueException."""
    dumped = shown.model_dump()
    attributes = {name: dumped[name] for name in KEPT if name in dumped}
    if len(msgspec.msgpack.encode(attributes)) > ATTRIBUTES_SIZE_MAX:
        raise InvalidValueException(detail="this is too much about one person")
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
    """A group as the tables hold it. Raises InvalidValueException."""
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
    """One line that fits; an empty one counts as missing."""
    if not value:
        return None
    if len(value) > TEXT_LENGTH_MAX or has_controls(value) or SURROGATE.search(value):
        raise InvalidValueException(
            detail=f"{name} must be one line of at most {TEXT_LENGTH_MAX} characters"
        )
    return value
