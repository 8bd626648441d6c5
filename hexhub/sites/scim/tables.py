"""Implements the SCIM library's storage interface on the hub's tables."""

from __future__ import annotations

from collections.abc import Callable, Collection, Coroutine, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Any, Concatenate, ParamSpec, TypeVar
from uuid import uuid4

import msgspec
from scim2_models import (
    InvalidValueException,
    NotFoundException,
    PreconditionFailedException,
    Resource,
    ResourceType,
    ResponseParameters,
    ScimFilter,
    SearchRequest,
    UniquenessException,
)
from scim2_models.path import CompareOperator, Comparison
from scim2_server.storage import ScimStorage, SearchPage

from cluster import Transaction, View
from hexhub.domain.sso import scim
from hexhub.domain.sso.scim import Outdated
from hexhub.errors import Invalid, NotFound, StateConflict, Unavailable
from hexhub.formats.configuration.strictness import REQUIRED_GROUP
from hexhub.schema import ScimGroup, ScimUser
from hexhub.services.sso import sso_rechecks
from hexhub.sites.scim import resources
from hexhub.sites.scim.resources import Group, User
from hexhub.sites.scim.worker_request import WorkerRequest

T = TypeVar("T")
P = ParamSpec("P")
Row = ScimUser | ScimGroup

READ_BATCH = 500
"""Rows that are read in one step of the event loop."""
MEMBERS_MAX = 20_000
"""A page of groups is cut off after this many members in total."""
INDEXES: Mapping[type[Row], Mapping[str, str]] = {
    ScimUser: {"username": "name", "externalid": "external", "id": "id"},
    ScimGroup: {"displayname": "name", "externalid": "external", "id": "id"},
}
"""Maps filter attributes to table indexes."""


class Tables(ScimStorage):
    """Runs on a worker thread, and schedules each database operation on the event loop."""

    def __init__(self, request: WorkerRequest) -> None:
        self._request = request
        self._store = request.hub.store

    def _do(self, work: Coroutine[Any, Any, T]) -> T:
        """Run a database operation and translate its errors to SCIM exceptions."""
        try:
            return self._request.run_on_loop(work)
        except NotFound as error:
            raise NotFoundException(detail=str(error)) from error
        except Outdated as error:
            raise PreconditionFailedException(detail=str(error)) from error
        except StateConflict as error:
            raise UniquenessException(detail=str(error)) from error
        except Invalid as error:
            raise InvalidValueException(detail=str(error)) from error

    async def _read(
        self, work: Callable[Concatenate[View, P], T], *args: P.args, **kwargs: P.kwargs
    ) -> T:
        with self._store.view() as view:
            return work(view, *args, **kwargs)

    # Reads

    def get(
        self,
        resource_type: ResourceType,
        resource_id: str,
        *,
        response_parameters: ResponseParameters[Any] | None = None,
    ) -> Resource[Any]:
        """Return a SCIM user or group by ID. Members are loaded unless they are excluded."""
        if resource_type.name == "User":
            return resources.user(self._do(self._read(scim.find_user, resource_id)))
        row = self._do(self._read(scim.find_group, resource_id))
        bare = response_parameters is not None and _without_members(response_parameters)
        return resources.group(row, None if bare else self._members(row.id))

    def _members(self, group: str) -> list[str]:
        """The IDs of a group's members, without those that only a replaced provider reported."""
        return [id for id, source in self._stored_members(group).items() if source != "replaced"]

    def _stored_members(self, group: str) -> dict[str, scim.Provenance]:
        found: dict[str, scim.Provenance] = {}
        while True:
            last = next(reversed(found), "")
            some = self._do(self._read(scim.members, self._request.issuer, group, last, READ_BATCH))
            found |= some
            if len(some) < READ_BATCH:
                return found

    def search(
        self,
        resource_types: list[ResourceType],
        search_request: SearchRequest[Any],
        *,
        position: Any = None,
    ) -> SearchPage:
        """Return one page, which can be shorter than requested if its groups are large."""
        count = search_request.count
        start = (search_request.start_index or 1) - 1
        stop = start + (resources.RESULTS_MAX if count is None else count)
        bare, total, members = _without_members(search_request), 0, 0
        page: list[Resource[Any]] = []
        for kind in resource_types:
            for row in self._matching(kind, search_request.filter):
                if start <= total < stop and members < MEMBERS_MAX:
                    page.append(self._to_resource(row, bare=bare))
                    members += len(getattr(page[-1], "members", None) or ())
                total += 1
        return SearchPage(total, page)

    def _to_resource(self, row: Row, *, bare: bool) -> Resource[Any]:
        if isinstance(row, ScimUser):
            return resources.user(row)
        return resources.group(row, None if bare else self._members(row.id))

    def _matching(self, kind: ResourceType, wanted: ScimFilter[Any] | None) -> Iterator[Row]:
        """Yield the rows that match a filter, using an index for names and IDs."""
        record: type[Row] = ScimUser if kind.name == "User" else ScimGroup
        model: Any = User if record is ScimUser else Group
        bound = None if wanted is None else ScimFilter[model](str(wanted))
        bare = "members" not in str(wanted).lower()
        known = _equal(INDEXES[record], bound)
        if known is not None:
            yield from self._do(self._read(_look_up, record, *known))
            return
        last = ""
        while rows := self._do(self._read(_following, record, last)):
            for row in rows:
                if bound is None or bound.match(self._to_resource(row, bare=bare)):
                    yield row
            last = rows[-1].id

    # Changes

    def create(self, resource_type: ResourceType, resource: Resource[Any]) -> Resource[Any]:
        """Store a new SCIM user, or a group and its members, and return it with its ID."""
        now, id = self._request.hub.now(), uuid4().hex
        if isinstance(resource, User):
            new = resources.user_row(resource, id, 0, now, now)
            return self._put_user(msgspec.structs.replace(new, active=new.is_active), is_new=True)
        assert isinstance(resource, Group)
        members = self._known(resource)
        put, row = scim.put_group, resources.group_row(resource, id, 0, now, now)
        row = self._do(self._store.transact(put, row, now))
        self._change_members(row, members, "add")
        return resources.group(row, members)

    def update(
        self,
        resource_type: ResourceType,
        resource: Resource[Any],
        *,
        expected_version: str | None = None,
    ) -> Resource[Any]:
        """Replace a SCIM user or group, update the affected accounts, and return it."""
        assert resource.id is not None
        id, now = resource.id, self._request.hub.now()
        version = resources.parse_version(expected_version)
        if isinstance(resource, User):
            user = self._do(self._read(scim.find_user, id))
            new = resources.user_row(resource, id, version, now, user.created_at)
            if new.external_id is None and self._request.method == "PUT":
                new = msgspec.structs.replace(new, external_id=user.external_id)
            if new.active is None and not user.is_active:  # only an explicit value restores access
                removed = self._request.method == "PATCH"
                new = msgspec.structs.replace(new, active=False, active_removed=removed)
            return self._put_user(new)
        assert isinstance(resource, Group)
        before, wanted = self._do(self._read(scim.find_group, id)), self._known(resource)
        there = dict.fromkeys(self._members(id))
        row = resources.group_row(resource, id, version, now, before.created_at)
        self.change_members(
            id,
            [one for one in wanted if one not in there],
            [one for one in there if one not in wanted],
        )
        if (row.display_name, row.external_id) != (before.display_name, before.external_id):
            # Write the group last, so that the provider's retry repeats an interrupted update.
            self._change_members(row, wanted, "rename")
        return resources.group(self._revoke(scim.put_group, row, now), wanted)

    def delete(
        self,
        resource_type: ResourceType,
        resource_id: str,
        *,
        expected_version: str | None = None,
    ) -> None:
        """Delete a SCIM user and suspend the account, or delete a group and its memberships."""
        request = self._request
        if resource_type.name == "User":
            delete = scim.delete_user
            self._revoke(delete, request.origin, request.issuer, resource_id, request.hub.now())
            return
        # Providers recreate groups that they lose track of, which must not lock out every user.
        group = self._do(self._read(scim.find_group, resource_id))
        self._change_members(group, self._stored_members(resource_id), "dissolve")
        self._revoke(scim.delete_group, resource_id)

    def bare_group(self, id: str) -> Group:
        """A group without its members."""
        return resources.group(self._do(self._read(scim.find_group, id)), None)

    def change_members(self, group: str, add: Collection[str], remove: Collection[str]) -> None:
        """Add and remove group members."""
        row = self._do(self._read(scim.find_group, group))
        if remove:
            self._do(self._require_undisputed(row))
        self._change_members(row, add if remove else self._existing(add), "add")
        self._change_members(row, remove, "remove")

    def confirm_members(self, group: str, reported: Collection[str]) -> None:
        """Attribute the reported members of unknown origin to the current provider."""
        stored = self._stored_members(group)
        self.change_members(group, [id for id in reported if stored.get(id) == "unknown"], ())

    async def _require_undisputed(self, group: ScimGroup) -> None:
        """Raise Unavailable if a voter would suspend removed members, but this node cannot."""
        settings = self._request.hub.settings
        if not settings.is_group_disputed:
            return
        required = {row.values[REQUIRED_GROUP].text for row in settings.published().voter_rows}
        if required & {group.display_name, group.external_id, group.id}:
            raise Unavailable(
                f"this node cannot remove members of that group. It lacks {REQUIRED_GROUP}, and "
                "the voters' values differ: set it on this node"
            )

    def _change_members(
        self, group: ScimGroup, ids: Collection[str], change: scim.MemberChange
    ) -> None:
        """Use as many transactions as the group's mappings require."""
        request = self._request
        for some in _batches(ids):
            while some:
                now = request.hub.now()
                done = self._revoke(scim.change_members, some, request.issuer, group, change, now)
                some = some[len(done) :]
                for full in done.values():
                    self._report_full_organizations(full)
                if change == "remove":
                    self._suspend_removed(group, done)

    def _suspend_removed(self, row: ScimGroup, ids: Collection[str]) -> None:
        """Suspend users who were removed from the group required for sign-in."""
        hub = self._request.hub
        settings = hub.auth.sso.settings
        if settings is None or settings.required_group is None:
            return
        if settings.required_group not in (row.display_name, row.external_id, row.id):
            return
        names = self._do(self._read(scim.accounts, self._request.issuer, ids))
        self._do(sso_rechecks.exclude_removed_members(self._store, settings, names, hub.now()))

    def _put_user(self, row: ScimUser, *, is_new: bool = False) -> User:
        request, put = self._request, scim.create_user if is_new else scim.put_user
        return resources.user(
            self._revoke(put, request.origin, request.issuer, row, row.updated_at)
        )

    def _report_full_organizations(self, by_username: Mapping[str, list[str]]) -> None:
        note, now = self._request.hub.auth.sso.failures.record, self._request.hub.now()
        for username, full in by_username.items():
            for name in full:
                cause = f"{name} has no seat left for a member of a mapped group"
                event = "SSO group membership not granted"
                self._request.loop.call_soon_threadsafe(
                    partial(note, cause, now, username, event=event)
                )

    def _revoke(
        self, work: Callable[Concatenate[Transaction, P], T], *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Run a transaction and wait for all nodes, because a directory's retry writes nothing."""
        return self._do(self._store.revoke(work, *args, **kwargs))

    def _known(self, group: Group) -> dict[str, None]:
        """Return the IDs of the group's members that exist."""
        return self._existing(resources.members_of(group))

    def _existing(self, ids: Collection[str]) -> dict[str, None]:
        """An unknown ID must not block other changes, but a request without effect must fail."""
        found = (self._do(self._read(scim.existing_users, some)) for some in _batches(ids))
        existing = {id: None for some in found for id in some}
        if ids and not existing:
            unknown = Invalid({"members": f"there is no user {next(iter(ids))}"})
            raise InvalidValueException(detail=str(unknown))
        return existing


def _look_up(view: View, record: type[Row], index: str, value: str) -> Sequence[Row]:
    if record is ScimUser:
        return scim.look_up(view, ScimUser, index, value)
    return scim.look_up(view, ScimGroup, index, value)


def _following(view: View, record: type[Row], after: str) -> Sequence[Row]:
    """The next rows after an id, in the order of ids."""
    return list(islice(view.scan(record, after=(after,) if after else None), READ_BATCH))


def _batches(ids: Collection[str], size: int = READ_BATCH) -> Iterator[tuple[str, ...]]:
    left = iter(dict.fromkeys(ids))
    while part := tuple(islice(left, size)):
        yield part


def _without_members(parameters: ResponseParameters[Any]) -> bool:
    """Whether the request excludes group members, as Entra ID does."""
    if parameters.attributes:
        return not any("members" in str(path).lower() for path in parameters.attributes)
    return any(
        str(path).lower().endswith("members") for path in parameters.excluded_attributes or ()
    )


def _equal(indexes: Mapping[str, str], wanted: ScimFilter[Any] | None) -> tuple[str, str] | None:
    """Return the index and value for an equality filter such as `userName eq "mara"`."""
    node = wanted.ast if wanted is not None else None
    if not isinstance(node, Comparison) or node.op != CompareOperator.eq:
        return None
    index = indexes.get(str(node.attr_path).rpartition(":")[2].lower())
    return (index, node.value) if index and isinstance(node.value, str) else None
