"""The decision of each authorization function, for each kind of caller.

A route usually has several checks, so its tests can pass while one of them is wrong.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import msgspec
import pytest
import pytest_asyncio

from hexhub import schema as s
from hexhub.domain.accounts import anonymous_access, permissions, scopes, viewers
from hexhub.domain.auth import key_permissions, principals
from hexhub.domain.core.actors import NOBODY, Actor, JobGrant
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.errors import Forbidden, HubError, Invalid, NotFound, Unauthenticated
from hexhub.schema.access_types import LEVELS

pytestmark = pytest.mark.asyncio(loop_scope="module")

NOW = datetime(2026, 1, 1, tzinfo=UTC)
LATER = NOW + timedelta(hours=1)
TIMES = {"created_at": NOW, "updated_at": NOW}
ROLES = {"admin": "admin", "writer": "write", "reader": "read", "owner": "read"}
USERS = {name: s.User(username=name, **TIMES) for name in (*ROLES, "outsider")} | {
    "root": s.User(username="root", admin=True, **TIMES),
    "suspended": s.User(username="suspended", disabled=True, **TIMES),
}


def key(*given, owner="user:writer", lookup="k", **fields):
    granted = tuple(map(scopes.permission, given))
    return s.Key(
        lookup=lookup, verifier="", owner=owner, name=lookup, permissions=granted, **TIMES, **fields
    )


def token(*given, owner="user:writer", client="hex", **fields):
    fields = {"created_at": NOW, "expires_at": LATER} | fields
    return s.Token(jti="t", owner=owner, client=client, scopes=given, **fields)


def user(name, *given):
    return Actor(user=USERS[name], key=key(*given) if given else None)


def organization(name, *given):
    return Actor(organization=name, key=key(*given))


def signed_in(name, *given, **fields):
    return Actor(user=USERS[name], token=token(*given, **fields))


def job(repository, package, *given, owner="root", publisher="1"):
    granted = tuple(map(scopes.permission, given))
    grant = JobGrant(repository, package, publisher, granted, "operator", user(owner))
    return replace(user(owner, "api", "admin"), job=(grant,))


def publisher(repository, package):
    fields = {"issuer": "i", "kind": "github", "claims": {}, "created_by": "operator"}
    return s.Publisher(
        repository=repository, package=package, id="1", acts_for="", created_at=NOW, **fields
    )


def session(id, expires_at):
    times = {"created_at": NOW, "confirmed_at": NOW, "expires_at": expires_at}
    return s.Session(id=id, owner="user:writer", kind="oauth", **times)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def store(module_hub):
    """`acme/core` and `hexpm/tool` have the maintainer `owner`; acme owns `hexpm/shared`."""
    packages = (("acme", "core"), ("hexpm", "tool"), ("hexpm", "shared"))
    rows = [
        *USERS.values(),
        *(s.Organization(name=name, **TIMES) for name in ("acme", "other")),
        *(s.Membership(organization="acme", username=who, role=r) for who, r in ROLES.items()),
        *(s.Package(repository=repository, name=name, **TIMES) for repository, name in packages),
        s.Owner(repository="acme", package="core", username="owner", level="maintainer"),
        s.Owner(repository="acme", package="core", username="outsider"),
        s.Owner(repository="hexpm", package="tool", username="owner", level="maintainer"),
        s.Owner(repository="hexpm", package="shared", username="acme"),
        publisher("acme", "core"),
        publisher("acme", "new"),
        publisher("hexpm", "tool"),
        key("api"),
        key("api", lookup="live"),
        key("api", lookup="revoked", revoke_at=NOW),
        session("open", LATER),
        session("expired", NOW),
    ]
    await module_hub.hub.store.transact(lambda tx: [tx.put(row) for row in rows])
    return module_hub.hub.store


@pytest.fixture
def view(store):
    with store.view() as view:
        yield view


def refusal(check, *arguments, **options):
    """The type of the error that a check raises, or None."""
    try:
        check(*arguments, **options)
    except HubError as error:
        return type(error)
    return None


ASKED = (
    *("api:read", "api:write", "package:acme/core", "repository:acme", "repositories"),
    *("docs:acme", "publish:acme/core", "mcp", "hub", "admin", "admin:read"),
)
CORE_JOB = job("acme", "core", "publish:acme/core", "repository:acme")


async def test_each_credential_allows_exactly_its_permissions():
    cli = scopes.CLI_CLIENT_ID
    for actor, expected in (
        (user("root"), " ".join(ASKED[:-2])),
        (user("root", "admin"), "admin admin:read"),
        (user("root", "admin:read"), "admin:read"),
        (user("root", "hub"), "hub"),
        (user("writer", "admin"), ""),
        (organization("acme", "admin"), ""),
        (user("writer", "api"), "api:read api:write"),
        (user("writer", "api:read"), "api:read"),
        (user("writer", "package:acme/core"), "api:read package:acme/core"),
        (user("writer", "package:acme/web"), "api:read"),
        (user("writer", "repositories"), "repository:acme repositories"),
        (user("writer", "repository:other", "docs:other"), ""),
        (user("writer", "docs:acme"), "docs:acme"),
        (signed_in("writer", "api:write"), "api:read api:write package:acme/core"),
        (signed_in("writer", "api:read"), "api:read"),
        (signed_in("root", "admin"), ""),
        (signed_in("root", "admin", client=cli), "admin admin:read"),
        (CORE_JOB, "repository:acme publish:acme/core"),
        (job("acme", "core", "admin"), ""),
        (replace(CORE_JOB, token=token("repository:acme", "api")), "repository:acme"),
    ):
        requested = {text: scopes.permission(text) for text in ASKED}
        found = [t for t, p in requested.items() if permissions.allows(actor, p.domain, p.resource)]
        assert found == expected.split(), actor


async def test_each_credential_delegates_only_the_expected_permissions():
    fetch = "repository:acme repositories mcp"
    wanted = f"api api:read package:acme/core organization:acme {fetch} hub"
    for actor, expected in (
        (user("admin", "api"), wanted.removesuffix(" hub")),
        (user("admin", "api:read"), "api:read"),
        (user("admin", "package:acme/core"), "api:read package:acme/core"),
        (user("admin", "repository:acme"), "repository:acme"),
        (organization("acme", "api"), "api api:read package:acme/core"),
        (signed_in("admin", "api"), "api api:read package:acme/core organization:acme"),
        (signed_in("admin", granted=("repositories",)), fetch),
    ):
        given = {text: scopes.permission(text) for text in wanted.split()}
        found = [text for text in given if permissions.may_delegate(actor, given[text], None)]
        assert found == expected.split(), actor


async def test_a_write_needs_the_permission_for_its_subject():
    administers = organization("acme", "organization:acme")
    for actor, options, is_allowed in (
        (user("writer", "api"), {}, True),
        (user("writer", "api:read"), {"package": "acme/core", "publishes": "acme/core"}, False),
        (user("writer", "package:acme/core"), {"package": "acme/core"}, True),
        (user("writer", "package"), {}, False),
        (CORE_JOB, {"publishes": "acme/core"}, True),
        (CORE_JOB, {"publishes": "acme/web"}, False),
        (administers, {"administration": True}, True),
        (administers, {}, False),
        (organization("acme", "api:read"), {"administration": True}, False),
    ):
        expected = None if is_allowed else Unauthenticated
        assert refusal(permissions.require_write, actor, **options) == expected, (actor, options)


async def test_account_and_credential_checks_accept_only_qualifying_callers():
    email = s.Email(address="a@example.org", verified=True, primary=True)
    verified = Actor(user=msgspec.structs.replace(USERS["root"], emails=(email,)))
    for check, allowed, refused, error in (
        (permissions.require_credentials, [user("reader")], [NOBODY], Unauthenticated),
        (permissions.require_verified, [verified, organization("a")], [user("root")], Forbidden),
        (permissions.require_read, [user("root", "api")], [user("root", "mcp")], Unauthenticated),
        (
            permissions.require_hub_config,
            [user("root", "hub")],
            [user("root", "api"), user("admin", "hub"), organization("acme", "hub")],
            Forbidden,
        ),
    ):
        assert {refusal(check, actor) for actor in allowed} == {None}
        assert {refusal(check, actor) for actor in refused} == {error}
    assert refusal(permissions.require_admin, user("root", "admin:read"), write=True) is Forbidden
    appoint = permissions.may_appoint_administrators
    assert [appoint(user("root", *each)) for each in ((), ("admin",), ("hub",))] == [
        True,
        True,
        False,
    ]
    assert permissions.is_package_job(CORE_JOB)
    assert not permissions.is_package_job(replace(CORE_JOB, token=token()))
    assert not permissions.is_package_job(job("acme", "core", "project:acme/shop"))


async def test_public_files_of_a_closed_hub_need_a_credential_that_can_fetch():
    allowed = (user("reader"), user("reader", "mcp", "api"), signed_in("reader"), CORE_JOB)
    exchanged = replace(signed_in("reader"), exchanged_key=key("mcp"))
    refused = (NOBODY, user("root", "mcp", "admin:read"), signed_in("reader", "mcp"), exchanged)
    assert all(map(permissions.may_fetch_public, allowed))
    assert not any(map(permissions.may_fetch_public, refused))


async def test_organization_access_follows_the_role_and_the_credential(view):
    for actor, roles, fetches in (
        (NOBODY, "", False),
        (user("root"), "", False),
        (user("reader"), "read", True),
        (user("writer", "api"), "read write", False),
        (user("admin"), "read write admin", True),
        (organization("acme", "repositories"), "read write", True),
        (organization("acme", "organization:acme"), "read write admin", False),
        (organization("other", "repositories", "organization:acme"), "", False),
        (CORE_JOB, "read write", True),
        (job("other", "web", "repository:acme", owner="admin"), "read", True),
        (job("other", "web", "publish:other/web", owner="admin"), "", False),
    ):
        held = [
            r for r in ("read", "write", "admin") if permissions.has_role(view, actor, "acme", r)
        ]
        assert (held, permissions.may_fetch(view, actor, "acme", None)) == (
            roles.split(),
            fetches,
        ), actor
        for mode, access in anonymous_access.BY_SETTING.items():
            viewer, is_open = viewers.Viewer(actor, access), mode == "true" or not actor.anonymous
            assert viewers.may_see(view, viewer, "acme", "core") == bool(roles)
            assert viewers.may_see(view, viewer, "hexpm", "core") == is_open
    deleted = viewers.authenticated(organization("deleted", "api"))
    assert not viewers.may_see(view, deleted, "deleted", None)
    for actor, repository, role, error in (
        (user("root"), "hexpm", "read", None),
        (user("root"), "hexpm", "write", Forbidden),
        (user("writer"), "acme", "admin", NotFound),
        (organization("acme", "api"), "acme", "admin", Forbidden),
    ):
        assert refusal(permissions.require_access, view, actor, repository, role) == error


async def test_owner_checks_enforce_the_owner_level(view):
    tool = ("hexpm", "tool", "publish:hexpm/tool")
    both, neither = (None, None), (Forbidden, Forbidden)
    for actor, package, expected in (  # the results for the levels maintainer and full
        (user("admin"), "acme/core", both),
        (user("writer"), "acme/core", (None, NotFound)),
        (user("owner"), "acme/core", (None, NotFound)),
        (user("reader"), "acme/core", (NotFound, NotFound)),
        (user("outsider"), "acme/core", (NotFound, NotFound)),
        (organization("acme", "api"), "acme/core", (None, Forbidden)),
        (user("writer"), "acme/new", (None, Forbidden)),
        (user("outsider"), "acme/new", (NotFound, NotFound)),
        (user("outsider"), "hexpm/new", both),
        (user("owner"), "hexpm/tool", (None, Forbidden)),
        (user("admin"), "hexpm/tool", neither),
        (organization("acme", "api"), "hexpm/tool", neither),
        (user("writer"), "hexpm/shared", (None, Forbidden)),
        (organization("other", "api"), "hexpm/shared", neither),
        (user("reader"), "hexpm/shared", neither),
        (CORE_JOB, "acme/core", (None, NotFound)),
        (CORE_JOB, "acme/new", (NotFound, NotFound)),
        (job("acme", "core", "publish:acme/new"), "acme/new", (NotFound, NotFound)),
        (job("acme", "core", "repository:acme"), "acme/core", (NotFound, NotFound)),
        (job("acme", "core", "publish:acme/core", publisher="2"), "acme/core", (NotFound,) * 2),
        (job(*tool, owner="owner"), "hexpm/tool", (None, Forbidden)),
        (job(*tool, owner="admin"), "hexpm/tool", neither),
        (user("suspended", "api"), "hexpm/new", (Unauthenticated,) * 2),
        (replace(user("root"), key=key(lookup="revoked")), "hexpm/new", (Unauthenticated,) * 2),
        (signed_in("root", key="revoked"), "hexpm/new", (Unauthenticated,) * 2),
        (replace(user("root"), key=key(lookup="live")), "hexpm/new", both),
        (Actor(user=s.User(username="x", **TIMES), key=key()), "hexpm/new", (Unauthenticated,) * 2),
    ):
        check = permissions.require_owner, view, actor, *package.split("/")
        assert tuple(refusal(*check, level) for level in LEVELS) == expected, actor
    assert not permissions.is_owner(view, user("outsider"), "acme", "core", "maintainer")


async def test_a_credential_needs_an_active_source(view):
    assert principals.of_key(view, [key("api")], NOW).name == "writer"
    assert principals.of_key(view, [key("api", owner="org:acme")], NOW).name == "acme"
    for fields in (
        {"revoke_at": NOW},
        *({"owner": owner} for owner in ("user:suspended", "user:deleted", "org:deleted")),
        {"provenance": s.Provenance(kind="ci"), "publishers": ("acme/core/2",)},
        {"provenance": s.Provenance(kind="ci"), "publishers": ("acme/core/1",), "revoke_at": NOW},
    ):
        assert principals.of_key(view, [key("api", **fields)], NOW) is None, fields
    for fields, is_valid in (
        ({"key": "live"}, True),
        ({"session": "open"}, True),
        ({"key": "live", "expires_at": NOW}, False),
        ({"key": "live", "revoked_at": NOW}, False),
        ({"key": "revoked", "session": "open"}, False),
        ({"session": "expired"}, False),
        ({"session": "deleted"}, False),
    ):
        assert bool(principals.of_token(view, token(**fields), NOW)) == is_valid, fields


async def test_a_job_has_only_the_permissions_that_its_key_was_issued(view):
    for issued in ((), ("publish:acme/core",)):
        row = key(*issued, provenance=s.Provenance(kind="ci"), publishers=("acme/core/1",))
        assert permissions.of_job(principals.of_key(view, [row], NOW)) == row.permissions
    row = key("publish:hexpm/tool", provenance=row.provenance, publishers=("hexpm/tool/1",))
    assert principals.of_key(view, [row], NOW) is None  # its publisher acts for no owner


async def test_an_owner_can_request_only_valid_permissions(view):
    wanted = (
        *("repository:acme", "repository:deleted", "repository:acme/shop", "project:acme/Shop"),
        *("project:acme", "package:acme/core", "package:acme/new", "package:tool", "organization"),
        *(
            "organization:acme",
            "organization:reader",
            "repository",
            "hub",
            "admin",
            "admin:write",
            "api:all",
            "mcp:acme",
            "unknown:a",
        ),
    )
    member = "repository:acme project:acme/shop"
    for owner, expected in (
        ("user:root", "hub admin"),
        ("user:reader", member),
        ("user:owner", f"{member} package:acme/core package:hexpm/tool"),
        ("org:acme", f"{member} package:acme/core organization:acme organization:acme"),
        ("org:other", "organization:other"),
    ):
        found = []
        for text in wanted:
            item = msgspec.to_builtins(scopes.permission(text))
            if refusal(key_permissions.parse_requested, view, owner, [item]) is None:
                (parsed,) = key_permissions.parse_requested(view, owner, [item])
                found.append(":".join(filter(None, (parsed.domain, parsed.resource))))
        assert found == expected.split(), owner
    for default in (None, []):
        assert key_permissions.parse_requested(view, "user:root", default) == key("api").permissions
    many = [{"domain": "api"}] * (key_permissions.PERMISSIONS_MAX + 1)
    for invalid in (1, ["api"], many, [{"domain": 1}], [{"domain": "docs", "resource": 1}]):
        assert refusal(key_permissions.parse_requested, view, "user:root", invalid) is Invalid


async def test_a_caller_can_grant_only_permissions_within_its_authority(view):
    for origin, owner, text, in_browser, is_allowed in (
        (OPERATOR, "user:root", "admin", False, True),
        (OPERATOR, "org:acme", "api", False, True),
        (Origin(user("root")), "user:root", "admin", True, True),
        (Origin(user("root", "admin", "api")), "user:root", "admin", False, False),
        (Origin(user("root", "api")), "user:root", "hub", False, False),
        (Origin(user("writer")), "user:writer", "api", False, True),
        (Origin(user("writer")), "org:acme", "package:acme/core", False, True),
        (Origin(user("writer")), "org:acme", "package:hexpm/shared", False, False),
        (Origin(user("writer")), "org:acme", "api", False, False),
        (Origin(user("admin")), "org:acme", "api", False, True),
    ):
        arguments = view, origin, owner, [scopes.permission(text)]
        found = refusal(key_permissions.require_grantable, *arguments, in_browser=in_browser)
        assert found == (None if is_allowed else Forbidden), (origin, text)
