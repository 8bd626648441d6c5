"""Operator routes that import releases from another registry, preserving their bytes."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from hexhub.domain.accounts import permissions
from hexhub.domain.catalog import owners, packages
from hexhub.domain.core.actors import NOBODY, Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.operations import upstreams
from hexhub.domain.publishing import candidates, imports, releases, requirements
from hexhub.domain.rules import upstream_names
from hexhub.errors import BadRequest, HubError, Invalid, Malformed, NotFound
from hexhub.formats.packages import docs_archive, tarball
from hexhub.http import bodies, parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Organization, Owner, Package, User
from hexhub.sites.operator.framework.pipeline import (
    WRITE,
    operator_origin,
    operator_pipeline,
    require_unrevoked,
)
from hexhub.sites.operator.framework.specs import Query, Spec
from hexhub.storage import Spooled
from hexhub.storage.damage import Damaged

routes = Routes(operator_pipeline)


def import_origin(call: Call) -> Origin:
    """Return an origin that a later import recognizes in the audit log."""
    if not call.route.is_admin_api:
        return imports.IMPORTER
    origin = operator_origin(call)
    return replace(origin, user_agent=f"{imports.IMPORTER.user_agent} {origin.user_agent}")


def parse_dependencies(text: str) -> dict[str, str]:
    """Parse `REPOSITORY/PACKAGE` words into repositories by package. Raises BadRequest."""
    pairs = [word.partition("/") for word in text.split()]
    if not all(name and candidates.is_repository_name(source) for source, _, name in pairs):
        raise BadRequest("dependencies must be REPOSITORY/PACKAGE, separated by spaces")
    return {name: source for source, _, name in pairs}


def target_repository(call: Call) -> str:
    """Return the repository to import into. Raises NotFound."""
    name = call.query.get("repository", PUBLIC)
    with call.hub.store.view() as view:
        if name != PUBLIC and view.get(Organization, name) is None:
            raise NotFound(f"there is no organization {name}")
    return name


def _user(call: Call, name: str) -> Actor:
    with call.hub.store.view() as view:
        user = view.get(User, name)
    if user is None:
        raise NotFound(f"there is no user {name}")
    return Actor(user=user)


def _publisher(call: Call, repository: str, package: str) -> Actor:
    """The publisher: a full owner of the package who may publish it, else the given user."""
    with call.hub.store.view() as view:
        for owner in view.scan(Owner, repository, package):
            if owner.level == owners.FULL and (user := view.get(User, owner.username)):
                actor = Actor(user=user)
                if permissions.is_owner(view, actor, repository, package, owners.MAINTAINER):
                    return actor
        if repository == PUBLIC and (name := governing_organization(view, repository, package)):
            return Actor(organization=name)
    return _user(call, call.query.get("user", ""))


async def is_stored(call: Call, checksum: bytes) -> bool:
    """Whether the hub can serve an object. A restore without objects leaves only the rows."""
    try:
        await call.hub.storage.open(checksum)
    except (NotFound, Damaged):
        return False
    return True


async def _restore_object(call: Call, spooled: Spooled) -> str:
    """Store the file of an existing release again if the storage lost it. Returns the state."""
    if await is_stored(call, spooled.checksum):
        return "there"
    if parameters.dry_run(call):
        return "would be repaired"
    await call.hub.storage.put(spooled)
    return "repaired"


@routes.post("/import/release", allow=WRITE)
@Spec(
    idempotent=True,
    returns="{package: str, version: str, clash~: str, warnings~: [str], state: str}",
    query={
        "repository": str | None,
        "user": str | None,
        "package": str | None,
        "version": str | None,
        "inner": str | None,
        "published_at": str | None,
    },
    upload=True,
    may_be_empty=("package",),
)
async def import_release(
    call: Call,
    *,
    outer: Query[str | None],
    dependencies: Query[str | None],
    allow_public: Query[bool],
    dry_run: Query[bool],
) -> object:
    """Import a tarball. The returned `state` is "there" if the release already exists.

    It is "repaired" if the release exists, but its tarball had to be stored again.
    The optional `outer`, `inner`, `package` and `version` are the source registry's values.
    `dependencies` lists `REPOSITORY/PACKAGE`, separated by spaces, and overrides the tarball.
    `allow_public` creates a public package even if the hub refuses new ones.
    """
    hub, repository = call.hub, target_repository(call)
    async with bodies.spool_upload(call) as spooled:
        require_unrevoked(call)
        if outer not in (None, spooled.checksum.hex()):
            raise Invalid({"tar": "the checksum does not match the source registry"})
        body = await asyncio.to_thread(spooled.read)
        try:
            read = await asyncio.to_thread(tarball.read, body)
        except Malformed as error:
            raise Invalid({"tar": str(error)}) from None
        name = str(read.metadata.get("name"))
        _compare(call, read)
        with hub.store.view() as view:
            new = view.get(Package, repository, name) is None
            vendors = upstreams.vendors_of(view, repository)
        warnings: list[str] = []
        candidate = candidates.check(read, repository, new=new, vendors=vendors, warnings=warnings)
        pinned = parse_dependencies(dependencies or "")
        candidate = requirements.pin(candidate, pinned)
        value: dict[str, object] = {"package": candidate.name, "version": candidate.version}
        with hub.store.view() as view:
            candidate = requirements.resolve(view, repository, candidate)
            found = packages.get_release(view, repository, candidate.name, candidate.version)
        if found is not None:
            if found.outer_checksum != spooled.checksum:
                raise Invalid({"version": "already exists with different content"})
            return value | {"state": await _restore_object(call, spooled)}
        clash = await _clash(call, repository, candidate.name) if new else "none"
        value |= {"clash": clash, "warnings": warnings}
        published_at = _published_at(call)
        if dry_run:
            named = "user" in call.query
            publisher = _publisher(call, repository, candidate.name) if named else NOBODY
            with hub.store.view() as view:
                imports.check_release(
                    view,
                    publisher,
                    repository,
                    candidate,
                    clash,
                    call.now,
                    allows_public=allow_public,
                )
            return value | {"state": "would be imported"}
        await hub.store.transact_after(
            partial(hub.storage.put, spooled),
            imports.import_release,
            _publisher(call, repository, candidate.name),
            repository,
            candidate,
            clash,
            published_at,
            hub.admission_settings,
            call.now,
            import_origin(call),
            allows_public=allow_public,
        )
    return value | {"state": "imported"}


async def _clash(call: Call, repository: str, name: str) -> str:
    """Check a new name at the upstream. Raises Invalid when the upstream has it.

    The import would shadow the upstream package for all users, and private registries often
    contain copies of public packages.
    """
    mirror = call.hub.mirror
    if mirror is None:
        return "none"
    with suppress(HubError):
        await mirror.entries("names")  # do not wait for a list of names that was not fetched yet
    clash = await mirror.names.check_collision(name)
    with call.hub.store.view() as view:
        try:
            upstream_names.check_new(view, repository, name, clash)
        except Invalid:
            why = (
                "exists at the upstream, and importing it could hide that package; "
                f"to import it anyway: hexhub package allow {repository}/{name}"
            )
            raise Invalid({"name": why}) from None
    return clash


def _published_at(call: Call) -> datetime | None:
    """The original time of publication. Raises BadRequest."""
    text = call.query.get("published_at")
    if text is None:
        return None
    try:
        moment = datetime.fromisoformat(text)
        if moment.tzinfo is None:
            raise BadRequest("published_at must have a time zone")
        return moment.astimezone(UTC)
    except (ValueError, OverflowError):
        raise BadRequest("published_at must be in ISO 8601") from None


def _compare(call: Call, read: tarball.Tarball) -> None:
    """Raise Invalid if the tarball does not match the source registry."""
    for field, seen in (
        ("inner", read.inner_checksum.hex()),
        ("package", str(read.metadata.get("name"))),
        ("version", str(read.metadata.get("version"))),
    ):
        if call.query.get(field) not in (None, seen):
            raise Invalid({"tar": f"the {field} field does not match the source registry"})


@routes.post("/import/docs", allow=WRITE)
@Spec(
    idempotent=True,
    returns="{state: str, warnings~: [str]}",
    query={"repository": str | None},
    ignored_query=("user",),
    upload=True,
)
async def import_docs(
    call: Call, *, package: Query[str], version: Query[str], dry_run: Query[bool]
) -> object:
    """Import the docs archive of `package` and `version`."""
    hub, repository = call.hub, target_repository(call)
    async with bodies.spool_upload(call) as spooled:
        require_unrevoked(call)
        body = await asyncio.to_thread(spooled.read)
        try:
            warning = (await asyncio.to_thread(docs_archive.check, body)).warning
        except Malformed as error:
            raise Invalid({"tar": str(error)}) from None
        with hub.store.view() as view:
            found = packages.get_release(view, repository, package, version)
        if found is not None and found.docs_checksum == spooled.checksum:
            return {"state": await _restore_object(call, spooled)}
        value = {"warnings": [warning]} if warning else {}
        if dry_run:
            if found is not None:
                with hub.store.view() as view:
                    imports.check_docs(view, found, call.now)
            return value | {"state": "would be imported"}
        await hub.store.transact_after(
            partial(hub.storage.put, spooled),
            imports.import_docs,
            *(repository, package, version, spooled.checksum, call.now, import_origin(call)),
            spooled.size,
        )
    return value | {"state": "imported"}


@routes.post("/import/owner", allow=WRITE)
@Spec(
    idempotent=True,
    returns="{state: str}",
    query={"repository": str | None},
    ignored_query=("user",),
)
async def import_owner(
    call: Call, *, package: str, username: str, level: str | None, replace: bool
) -> object:
    """Make `username` an owner of `package`, unless they are one. `replace` sets their level.

    With `replace`, naming an organization transfers a public package to it.
    """
    repository = target_repository(call)
    with call.hub.store.view() as view:
        found = view.get(Owner, repository, package, username)
    if found and (found.level == level or not replace):
        return {"state": "there"}
    await call.hub.store.transact(
        imports.import_owner,
        import_origin(call),
        repository,
        package,
        username,
        level,
        call.now,
        replace=replace,
    )
    return {"state": "imported"}


@routes.post("/import/retirement", allow=WRITE)
@Spec(
    idempotent=True,
    returns="{state: str}",
    query={"repository": str | None},
    ignored_query=("user",),
)
async def import_retirement(
    call: Call, *, package: str, version: str, reason: str, message: str | None
) -> object:
    """Retire `package` `version` for `reason`, with `message`."""
    repository = target_repository(call)
    await call.hub.store.transact(
        releases.retire,
        import_origin(call),
        repository,
        package,
        version,
        releases.parse_retirement(reason, message),
        call.now,
    )
    return {"state": "imported"}
