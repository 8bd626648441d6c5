"""The access rule of each route, and a request that tests it.

The rules come from the documentation, independently of the code. Where possible, a request fails
validation with 422 and changes nothing. Otherwise, `again` undoes it for the next caller.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, TypeAlias

from tests.hexhub.packages import package
from tests.hexhub.permission_matrix.callers import Caller, World

Rule: TypeAlias = Callable[[Caller], bool]


@dataclass(frozen=True, kw_only=True)
class Expectation:
    """The callers that a route admits, and the request to send.

    `found` states whether the resource exists; if not, a 404 does not show a refusal. `tried_by`
    limits the callers, if the request would destroy a resource that the others need.
    """

    who: Rule
    query: str = ""
    value: object = None
    data: bytes | None = None
    fields: Mapping[str, str] = field(default_factory=dict)
    path: Mapping[str, str] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=dict)
    found: bool = True
    again: Callable[[World, Caller], Awaitable[Any]] | None = None
    tried_by: Rule = lambda caller: True


def expect(who: Rule, value: object = None, **more: Any) -> Expectation:
    return Expectation(who=who, value=value, **more)


# What a credential grants


def reads(caller: Caller) -> bool:
    """Whether the API accepts this caller's reads. Anonymous callers can read public data."""
    kinds = {grant.partition(":")[0] for grant in caller.grants}
    return caller.alive and (
        caller.nobody or caller.password or bool(kinds & {"api", "package", "organization"})
    )


def writes(caller: Caller, package: str = "", *, administration: bool = False) -> bool:
    """Whether the API accepts writes: to everything, to one package, or to administer `acme`.

    A user's token requires a second factor, which no user here has.
    """
    enough = {"api", f"package:{package}"} | ({"organization"} if administration else set())
    person_by_token = caller.token and not caller.organization
    granted = caller.password or bool(enough & caller.grants)
    return caller.alive and not caller.nobody and not person_by_token and granted


def fetches(caller: Caller, *also: str) -> bool:
    """Whether the credential gives a member access to the repository of `acme`."""
    enough = {"repositories", "repository:acme", *also}
    return (
        caller.alive and (caller.job or caller.is_at_least("read")) and bool(enough & caller.grants)
    )


def fetches_package(caller: Caller) -> bool:
    return fetches(caller, "fetch:acme/sec")


def downloads(caller: Caller) -> bool:
    """Whether the API serves the files of `acme`, which needs repository and read access."""
    return member(caller) and (caller.password or fetches(caller))


# Who may call


def anyone(caller: Caller) -> bool:
    """The API rejects an invalid credential, even on a route that needs none."""
    return caller.alive


def everybody(caller: Caller) -> bool:
    return True


def no_one(caller: Caller) -> bool:
    """The route needs a one-time link, or exists only with other settings."""
    return False


def account(caller: Caller) -> bool:
    return reads(caller) and not caller.nobody


def account_of_any_kind(caller: Caller) -> bool:
    """Any caller with a valid credential."""
    return caller.alive and not caller.nobody


def gets_a_profile(caller: Caller) -> bool:
    """An anonymous caller, or a credential that can download public packages."""
    is_limited = bool(caller.grants) and set(caller.grants) <= {"mcp", "admin:read"}
    return caller.alive and not caller.password and not is_limited


def tests_a_key(caller: Caller) -> bool:
    return account(caller) and not caller.password


def person(caller: Caller) -> bool:
    return account(caller) and caller.person is not None


def uses_mcp(caller: Caller) -> bool:
    """Whether the caller may use the MCP tools, with read access or with their own permission."""
    return reads(caller) or (caller.alive and "mcp" in caller.grants)


def member(caller: Caller) -> bool:
    return account(caller) and caller.is_at_least("read")


def own_keys(caller: Caller) -> bool:
    return writes(caller) and caller.person is not None


def manages_keys(caller: Caller) -> bool:
    """Members with write access. An organization key needs the administrator role."""
    role = "admin" if caller.organization else "write"
    return writes(caller, administration=True) and caller.is_at_least(role)


def sends_locks(caller: Caller) -> bool:
    return writes(caller) and caller.is_at_least("write")


def administers(caller: Caller) -> bool:
    return writes(caller, administration=True) and caller.is_at_least("admin")


def publishes_public(caller: Caller) -> bool:
    return writes(caller, "pub") and caller.person in ("boss", "keeper")


def owns_public(caller: Caller) -> bool:
    return writes(caller, "pub") and caller.person == "boss"


def publishes_private(caller: Caller) -> bool:
    return writes(caller, "acme/sec") and caller.is_at_least("write")


def owns_private(caller: Caller) -> bool:
    return writes(caller, "acme/sec", administration=True) and caller.is_at_least("admin")


def operates(caller: Caller) -> bool:
    admin_key = caller.alive and not caller.token and "admin" in caller.grants
    return (writes(caller) or admin_key) and caller.person == "operator"


def sets_up(caller: Caller) -> bool:
    return caller.alive and caller.person == "operator" and "hub" in caller.grants


def signed_in(caller: Caller) -> bool:
    """Whether a browser has a valid session."""
    return caller.browser and caller.alive and not caller.nobody


def with_a_form(caller: Caller) -> bool:
    """Any browser with a valid CSRF token. The token of a revoked session is invalid."""
    return caller.alive


def reads_docs(caller: Caller) -> bool:
    return fetches(caller, "docs:acme", "fetch:acme/sec") or (
        signed_in(caller) and caller.is_at_least("read")
    )


# The API


def _spare_key(world: World, caller: Caller) -> Awaitable[Any]:
    owner = "acme" if caller.organization else str(caller.person)
    return world.key(owner, "api:read", name="spare")


async def _spare_key_of_acme(world: World, caller: Caller) -> None:
    await world.key("acme", "api:read", name="spare")


async def _delete_created_key(world: World, caller: Caller) -> None:
    assert (await world.boss("DELETE", "/api/orgs/acme/keys/made")).status == 200


async def _published(name: str, world: World, caller: Caller) -> None:
    await world.publish(name)


async def _policy(world: World, caller: Caller) -> None:
    await world.policy()


async def _rule(world: World, caller: Caller) -> None:
    await world.rule()


NO_ARCHIVE = b"no archive"
OF_RELEASE = "/releases/{version}"


def _of_packages(
    name: str, read: Rule, fetch: Rule, publish: Rule, own: Rule
) -> dict[str, Expectation]:
    """The routes of one package."""
    again = partial(_published, name)

    def polls(caller: Caller) -> bool:
        """Unlike an upload, a poll with a user's token needs no second factor."""
        return publish(replace(caller, token=False))

    return {
        "GET ": expect(read),
        "GET /audit-logs": expect(read),
        f"GET {OF_RELEASE}": expect(read),
        f"GET {OF_RELEASE}/docs": expect(read),
        f"GET {OF_RELEASE}/download": expect(fetch),
        f"GET {OF_RELEASE}/docs/download": expect(fetch),
        "GET /owners": expect(read),
        "GET /owners/{who}": expect(read),
        "POST /releases": expect(publish, data=NO_ARCHIVE),
        f"GET {OF_RELEASE}/provenance": expect(read, found=False),
        f"GET {OF_RELEASE}/staged": expect(polls, found=False),
        f"GET {OF_RELEASE}/docs/staged": expect(polls, found=False),
        f"GET {OF_RELEASE}/secrets": expect(publish),
        f"DELETE {OF_RELEASE}": expect(publish, again=again),
        f"POST {OF_RELEASE}/retire": expect(publish, {}),
        f"DELETE {OF_RELEASE}/retire": expect(publish),
        "POST /retire": expect(publish, {}),
        f"POST {OF_RELEASE}/docs": expect(publish, data=NO_ARCHIVE),
        f"DELETE {OF_RELEASE}/docs": expect(publish, again=again),
        "PUT /owners/{who}": expect(own, {"level": "none"}, path={"who": "reader"}),
        "DELETE /owners/{who}": expect(own, path={"who": "reader"}),
        f"POST {OF_RELEASE}/approve": expect(own, {}, found=False),
        f"POST {OF_RELEASE}/reject": expect(own, {}, found=False),
        f"POST {OF_RELEASE}/restore": expect(own, {}, found=False),
        "GET /retention": expect(own),
        "PUT /retention": expect(own, {"keep": 0}),
        "DELETE /retention": expect(own, found=False),
        "GET /publishing": expect(own),
        "PATCH /publishing": expect(own, {"x": 1}),
        "GET /publishers": expect(own),
        "POST /publishers": expect(own, {}),
        "DELETE /publishers/{id}": expect(own, found=False),
    }


def _below(prefix: str, routes: Mapping[str, Expectation]) -> dict[str, Expectation]:
    found = {}
    for route, expected in routes.items():
        method, _, path = route.partition(" ")
        found[f"{method} {prefix}{path}"] = expected
    return found


KEY = {"name": "", "permissions": [{"domain": "repository", "resource": "acme"}]}
API = (
    _below("/packages/{name}", _of_packages("pub", reads, reads, publishes_public, owns_public))
    | _below(
        "/repos/{repository}/packages/{name}",
        _of_packages("sec", member, downloads, publishes_private, owns_private),
    )
    | {
        "GET /api": expect(anyone),
        "GET /openapi.yaml": expect(everybody),
        "GET /schema/hub.json": expect(everybody),
        "GET /admin/configuration": expect(sets_up),
        "PUT /admin/configuration": expect(sets_up, data=b"["),
        "GET /auth": expect(tests_a_key, query="?domain=api&resource=read"),
        "GET /users/me": expect(person),
        "GET /users/me/audit-logs": expect(person),
        "GET /users/{who}": expect(anyone),
        "GET /users/{who}/test": expect(account),
        "POST /users": expect(no_one, {"username": "new"}),
        "POST /users/{who}/reset": expect(anyone, path={"who": "nobody_by_this_name"}),
        "GET /oidc/audience": expect(anyone),
        "GET /trusted-publishing/audience": expect(anyone),
        "POST /trusted-publishing/token": expect(anyone, {}),
        "DELETE /trusted-publishing/token": expect(
            account_of_any_kind, found=False, tried_by=lambda caller: not caller.job
        ),
        "POST /short_url": expect(anyone, {}),
        "POST /oauth/device_authorization": expect(no_one, {}),
        "POST /oauth/token": expect(anyone, {}),
        "POST /oauth/revoke": expect(anyone, {}),
        "POST /oauth/revoke_by_hash": expect(anyone, {}),
        "GET /packages": expect(reads),
        "GET /repos": expect(reads),
        "GET /repos/{repository}": expect(member),
        "GET /repos/{repository}/packages": expect(member),
        "GET /repos/{repository}/staged": expect(member),
        "POST /publish": expect(publishes_public, query="?replace=false", data=package("pub")),
        "POST /repos/{repository}/publish": expect(
            publishes_private, query="?replace=false", data=package("sec")
        ),
        "GET /keys": expect(person),
        "GET /keys/{key}": expect(person),
        # Without a mirror, these are keys too. `test_header_relay.py` covers the key lists.
        "GET /keys/intermediate": expect(person, found=False, headers={"Accept": "*/*"}),
        "GET /keys/signing": expect(person, found=False, headers={"Accept": "*/*"}),
        "POST /keys": expect(own_keys, {"name": ""}),
        "DELETE /keys/{key}": expect(own_keys, again=_spare_key),
        "DELETE /keys": expect(own_keys, tried_by=lambda caller: not own_keys(caller)),
        "GET /orgs": expect(reads),
        "GET /orgs/{organization}": expect(member),
        "POST /orgs/{organization}": expect(administers, {"seats": "x"}),
        "GET /orgs/{organization}/audit-logs": expect(member),
        "GET /orgs/{organization}/members": expect(member),
        "GET /orgs/{organization}/members/{who}": expect(member),
        "POST /orgs/{organization}/members": expect(administers, {"name": "unknown"}),
        "POST /orgs/{organization}/members/{who}": expect(administers, {"role": "king"}),
        "DELETE /orgs/{organization}/members/{who}": expect(administers, path={"who": "unknown"}),
        "GET /orgs/{organization}/keys": expect(member),
        "GET /orgs/{organization}/keys/{key}": expect(member),
        "POST /orgs/{organization}/keys": expect(manages_keys, KEY),
        "DELETE /orgs/{organization}/keys/{key}": expect(administers, again=_spare_key_of_acme),
        "DELETE /orgs/{organization}/keys": expect(
            administers, tried_by=lambda caller: not administers(caller)
        ),
        "GET /orgs/{organization}/rules": expect(administers),
        "POST /orgs/{organization}/rules": expect(administers, {}),
        "DELETE /orgs/{organization}/rules/{rule}": expect(
            administers, path={"rule": "deny%20spare"}, again=_rule
        ),
        "GET /orgs/{organization}/policies": expect(member),
        "GET /orgs/{organization}/policies/{policy}": expect(member),
        "PUT /orgs/{organization}/policies/{policy}": expect(
            administers, {}, path={"policy": "No name"}
        ),
        "DELETE /orgs/{organization}/policies/{policy}": expect(administers, again=_policy),
        "GET /orgs/{organization}/projects": expect(member),
        "GET /orgs/{organization}/projects/{project}": expect(member, found=False),
        "DELETE /orgs/{organization}/projects/{project}": expect(sends_locks, found=False),
        "PUT /orgs/{organization}/projects/{project}/lock": expect(
            sends_locks, query="?fail=none", data=NO_ARCHIVE
        ),
        "GET /orgs/{organization}/projects/{project}/lock": expect(member, found=False),
        "GET /orgs/{organization}/projects/{project}/sbom": expect(member, found=False),
        "GET /orgs/{organization}/accepted-advisories": expect(member),
        "PUT /orgs/{organization}/accepted-advisories/{advisory}": expect(
            administers, {}, path={"advisory": "CVE-1"}
        ),
        "DELETE /orgs/{organization}/accepted-advisories/{advisory}": expect(
            administers, path={"advisory": "CVE-1"}, found=False
        ),
        "PUT /orgs/{organization}/projects/{project}/accepted-advisories/{advisory}": expect(
            sends_locks, {}, path={"advisory": "CVE-1"}
        ),
        "DELETE /orgs/{organization}/projects/{project}/accepted-advisories/{advisory}": expect(
            sends_locks, path={"advisory": "CVE-1"}, found=False
        ),
        "POST /check": expect(reads, query="?fail=none", data=NO_ARCHIVE),
        "GET /orgs/{organization}/hooks": expect(administers),
        "POST /orgs/{organization}/hooks": expect(administers, {}),
        "GET /orgs/{organization}/hooks/{id}": expect(administers, found=False),
        "PATCH /orgs/{organization}/hooks/{id}": expect(administers, {}, found=False),
        "DELETE /orgs/{organization}/hooks/{id}": expect(administers, found=False),
        "POST /orgs/{organization}/hooks/{id}/test": expect(administers, found=False),
        "GET /orgs/{organization}/hooks/{id}/deliveries": expect(administers, found=False),
        "POST /orgs/{organization}/hooks/{id}/deliveries/{delivery}/redeliver": expect(
            administers, found=False
        ),
        "GET /orgs/{organization}/retention": expect(administers),
        "PUT /orgs/{organization}/retention": expect(administers, {"keep": 0}),
        "DELETE /orgs/{organization}/retention": expect(administers, found=False),
        "GET /orgs/{organization}/publishing": expect(member),
        "PATCH /orgs/{organization}/publishing": expect(administers, {"secret_scan": "x"}),
        "GET /orgs/{organization}/invitations": expect(administers),
        "POST /orgs/{organization}/invitations": expect(administers, {}),
        "DELETE /orgs/{organization}/invitations/{email}": expect(administers, found=False),
        # Only in test mode.
        "POST /user": expect(no_one, {}),
        "POST /key": expect(no_one, {}),
        "POST /repo": expect(no_one, {}),
        "POST /oauth_client": expect(no_one, {}),
        "POST /oauth_token": expect(no_one, {}),
        "POST /oauth_device_authorize": expect(no_one, {}),
        "GET /oauth_device_pending": expect(no_one),
    }
)
"""Below `/api`, and again at the root for clients."""


def _allow_grant(grant: str, prefix: str, *names: str) -> None:
    """Open these routes to callers with this grant, who have no general access to the API."""
    for name in names:
        route = name.replace(" ", f" {prefix}")
        others = API[route].who
        API[route] = replace(
            API[route], who=lambda caller, others=others: grant in caller.grants or others(caller)
        )


BUILD_READS = ["GET "] + [
    f"GET {OF_RELEASE}{rest}"
    for rest in ("", "/docs", "/download", "/docs/download", "/provenance")
]
POLLS = [f"GET {OF_RELEASE}/staged", f"GET {OF_RELEASE}/docs/staged"]
UPLOADS = ["POST /releases", f"POST {OF_RELEASE}/docs", *POLLS]
_allow_grant("publish:pub", "", "GET /users/me", "GET /packages", "POST /check", "POST /publish")
_allow_grant("publish:pub", "/packages/{name}", *BUILD_READS, *UPLOADS)
_allow_grant("publish:acme/sec", "", "GET /packages", "POST /check")
_allow_grant("publish:acme/sec", "/packages/{name}", *BUILD_READS)
_allow_grant(
    "publish:acme/sec", "/repos/{repository}", "GET /packages", "GET /staged", "POST /publish"
)
_allow_grant("publish:acme/sec", "/repos/{repository}/packages/{name}", *BUILD_READS, *UPLOADS)
RETIREMENTS = ["POST /retire", f"POST {OF_RELEASE}/retire", f"DELETE {OF_RELEASE}/retire"]
_allow_grant("releases", "", "GET /users/me", "POST /check", "GET /repos/{repository}/staged")
for _prefix in ("", "/repos/{repository}"):
    _allow_grant("fetch:acme/sec", f"{_prefix}/packages/{{name}}", *BUILD_READS)
    _allow_grant("releases", _prefix, "GET /packages", "POST /publish")
    _allow_grant("releases", f"{_prefix}/packages/{{name}}", *BUILD_READS, *UPLOADS, *RETIREMENTS)
_allow_grant(
    "project:acme/x",
    "/orgs/{organization}/projects/{project}",
    "GET ",
    "PUT /lock",
    "GET /lock",
    "GET /sbom",
)

API_AGAIN = {
    # A key of the organization that reaches beyond its repository. Its creator needs `api` too.
    "POST /orgs/{organization}/keys": expect(
        lambda caller: administers(caller) and writes(caller),
        {"name": "made"},
        again=_delete_created_key,
    ),
}
"""Further requests to the routes whose access depends on their parameters."""

# The repository treats an invalid credential as anonymous, and returns 404 for hidden packages.


def _repository(who: Rule, name: str, lists: Rule | None = None) -> dict[str, Expectation]:
    return {
        "GET /names": expect(lists or who),
        "GET /versions": expect(lists or who),
        "GET /packages/{name}": expect(who),
        "GET /tarballs/{file}": expect(who, path={"file": f"{name}-1.0.0.tar"}),
        "GET /docs/{file}": expect(who, path={"file": f"{name}-1.0.0.tar.gz"}),
    }


def _of_vendor(routes: Mapping[str, Expectation]) -> dict[str, Expectation]:
    """The vendor is unreachable, so a caller who is let in gets 503."""
    path = {"repository": "vendor", "name": "paid"}
    return {route: replace(each, path={**each.path, **path}) for route, each in routes.items()}


REPOSITORY = (
    _repository(everybody, "pub")
    | _below("/repos/{repository}", _repository(fetches_package, "sec", lists=fetches))
    | _below("/upstreams/{repository}", _of_vendor(_repository(fetches, "sec")))
    | {
        f"GET /{base}/{{repository}}/keys/{name}": expect(
            fetches, found=False, path={"repository": "vendor"}
        )
        for base in ("repos", "upstreams")
        for name in ("intermediate", "signing")
    }
    | {
        "GET /repos/{repository}/policies/{policy}": expect(fetches),
        "GET /upstreams/{repository}/public_key": expect(fetches, path={"repository": "vendor"}),
        "GET /git/{repository}/{name}/info/refs": expect(
            fetches_package, query="?service=git-upload-pack"
        ),
        "POST /git/{repository}/{name}/git-upload-pack": expect(fetches_package, data=b"0000"),
        "POST /git/{repository}/{name}/git-receive-pack": expect(no_one),
        "GET /sources/{location*}": expect(everybody, path={"location": "host/;"}),
        "POST /sources/{location*}": expect(everybody, path={"location": "host/;/git-upload-pack"}),
        "GET /sources/-/gitconfig": expect(everybody),
        "PUT /sources/-/gitconfig": expect(everybody, data=b"%{}"),
        "GET /hexhub-setup": expect(everybody),
        "GET /setup/profile": expect(gets_a_profile),
        "GET /sources/-/install.exs": expect(everybody),
        "GET /sources/-/nifs/{name}/{version}/{file}": expect(everybody, found=False),
        "GET /sources/-/platforms/{platform}/nifs/{name}/{version}": expect(
            everybody, path={"platform": "linux-x64"}
        ),
        "GET /sources/-/platforms/{platform}/tools/{tool}/{version}": expect(
            everybody, found=False
        ),
        "GET /public_key": expect(everybody),
        "GET /repos/{repository}/public_key": expect(everybody),
        "GET /installs/{file*}": expect(everybody, path={"file": "hex-1.x.csv"}, found=False),
        "GET /builds/{file*}": expect(everybody, path={"file": "x"}, found=False),
    }
)
"""At the root, and again below `/repo`."""

DOCS = {
    "GET /docs/{name}": expect(everybody),
    "GET /docs/{name}/{rest*}": expect(everybody, path={"rest": "1.0.0/index.html"}),
    "GET /repos/{repository}/docs/{name}": expect(reads_docs),
    "GET /repos/{repository}/docs/{name}/{rest*}": expect(
        reads_docs, path={"rest": "1.0.0/index.html"}
    ),
}

OPERATION = {
    "POST /mcp": expect(uses_mcp, {"jsonrpc": "2.0", "id": 1, "method": "ping"}),
    "POST /mcp/oauth": expect(
        lambda caller: not caller.nobody and uses_mcp(caller),
        {"jsonrpc": "2.0", "id": 1, "method": "ping"},
    ),
    "GET /mcp/oauth": expect(no_one),
    "DELETE /mcp/oauth": expect(no_one),
    "POST /oauth/register": expect(everybody, {"redirect_uris": ["http://localhost/callback"]}),
    "GET /.well-known/oauth-protected-resource/mcp/oauth": expect(everybody),
    "GET /mcp": expect(no_one),
    "DELETE /mcp": expect(no_one),
    "GET /.well-known/oauth-protected-resource": expect(everybody),
    "GET /.well-known/oauth-protected-resource/mcp": expect(everybody),
    "GET /.well-known/oauth-authorization-server": expect(everybody),
    "GET /status": expect(everybody),
    "GET /health": expect(everybody),
    "GET /health/live": expect(everybody),
    "GET /health/read": expect(everybody),
    "GET /health/ready": expect(everybody),
    "GET /metrics": expect(everybody),
    "GET /api/admin/openapi.json": expect(everybody),
    "GET /api/cluster/status": expect(everybody),
    "POST /api/cluster/join": expect(operates, {}),
    "POST /api/cluster/leave": expect(operates, {}, tried_by=lambda caller: not operates(caller)),
    # These exist only with an SSO provider, and admit only the SCIM client.
    "GET /scim/v2/{path*}": expect(no_one),
    "POST /scim/v2/{path*}": expect(no_one),
    "PUT /scim/v2/{path*}": expect(no_one),
    "PATCH /scim/v2/{path*}": expect(no_one),
    "DELETE /scim/v2/{path*}": expect(no_one),
}

# Pages, which authenticate with a session cookie


def of_role(role: str) -> Rule:
    return lambda caller: signed_in(caller) and caller.is_at_least(role)


def by_name(*names: str) -> Rule:
    return lambda caller: signed_in(caller) and caller.person in names


SEC = {"repository": "acme", "name": "sec"}
PAGES = {
    "GET /": expect(everybody),
    "GET /recent.json": expect(everybody),
    "GET /first-run": expect(no_one),
    "POST /first-run": expect(no_one),
    "GET /password/new": expect(everybody),
    "POST /password/new": expect(no_one),
    "GET /password/reset": expect(everybody, found=False),
    "POST /password/reset": expect(with_a_form, found=False),
    "GET /email/verify": expect(no_one),
    "POST /email/verify": expect(no_one),
    "POST /theme": expect(everybody, fields={"theme": "dark"}),
    "GET /assets/{file}": expect(everybody, found=False),
    "GET /favicon.ico": expect(everybody),
    "GET /hexsearch.xml": expect(everybody),
    "GET /robots.txt": expect(everybody),
    "GET /llms.txt": expect(everybody),
    "GET /sitemap.xml": expect(everybody),
    "GET /docs": expect(everybody),
    "GET /search": expect(everybody),
    "GET /search.json": expect(everybody),
    "GET /help/manual/{topic*}": expect(everybody, path={"topic": "sso"}),
    "GET /help": expect(everybody),
    "GET /help/{guide}": expect(everybody, found=False),
    "GET /l/{code}": expect(everybody, found=False),
    "GET /{path*}": expect(everybody, found=False),
    "GET /packages": expect(everybody),
    "GET /packages/{name}": expect(everybody),
    "GET /packages/{name}/{rest*}": expect(of_role("read"), path={"name": "acme", "rest": "sec"}),
    "GET /diff/{name}": expect(everybody, found=False),
    "GET /diff/{name}/{range}": expect(everybody),
    "GET /diff/{repository}/{name}/{range}": expect(of_role("read")),
    "GET /diffs": expect(everybody, query="?diffs[]=pub:1.0.0:1.1.0"),
    "GET /preview/{name}": expect(everybody),
    "GET /preview/{name}/{version}": expect(everybody),
    "GET /preview/{name}/{version}/show/{path*}": expect(everybody),
    "GET /dev/dashboard": expect(everybody),
    "GET /dev/dashboard/{rest*}": expect(everybody),
    "GET /badges/{file}": expect(everybody, path={"file": "pub.svg"}),
    "GET /badges/{name}/{file}": expect(everybody, path={"file": "license.svg"}),
    "GET /packages/{name}/badge.svg": expect(everybody),
    "GET /packages/{repository}/{name}/badge.svg": expect(of_role("read")),
    "POST /follow/{repository}/{name}": expect(of_role("read"), fields={"kind": "none"}),
    "GET /feeds/releases.xml": expect(everybody),
    "GET /feeds/packages/{file}": expect(everybody, path={"file": "pub.xml"}),
    "GET /feeds/packages/{repository}/{file}": expect(of_role("read"), path={"file": "sec.xml"}),
    "GET /users/{name}": expect(everybody, path={"name": "boss"}),
    "GET /login": expect(everybody),
    "POST /login": expect(with_a_form),
    "POST /login/code": expect(no_one),
    "GET /login/confirm": expect(signed_in),
    "POST /login/confirm": expect(signed_in),
    "POST /login/confirm/code": expect(signed_in, found=False),
    "POST /login/confirm/mail": expect(signed_in, found=False),
    "GET /login/confirm/link": expect(signed_in, found=False),
    "POST /login/confirm/link": expect(signed_in, found=False),
    "POST /login/link": expect(no_one),
    # These exist only with an SSO provider.
    "GET /login/sso": expect(no_one),
    "GET /login/sso/callback": expect(no_one),
    "GET /login/sso/account": expect(no_one),
    "POST /login/sso/account": expect(no_one),
    "GET /login/sso/link": expect(no_one),
    "POST /login/sso/link": expect(no_one),
    "POST /login/sso/logout": expect(no_one),
    "GET /dashboard/sso": expect(no_one),
    "POST /dashboard/sso/unlink": expect(no_one),
    "POST /logout": expect(with_a_form, tried_by=lambda caller: not signed_in(caller)),
    "GET /signup": expect(no_one),
    "POST /signup": expect(no_one),
    "GET /setup": expect(everybody),
    "GET /setup/plain": expect(everybody),
    "POST /setup/key": expect(signed_in),
    "GET /dashboard": expect(signed_in),
    "POST /dashboard/profile": expect(signed_in),
    "GET /dashboard/notifications": expect(signed_in),
    "POST /dashboard/notifications": expect(signed_in),
    "GET /mails/off": expect(no_one),
    "POST /mails/off": expect(no_one),
    "GET /dashboard/password": expect(signed_in),
    "POST /dashboard/password": expect(signed_in),
    "GET /dashboard/sessions": expect(signed_in),
    "POST /dashboard/sessions/{session}/revoke": expect(signed_in, found=False),
    "POST /dashboard/sessions/revoke": expect(signed_in),
    "GET /dashboard/audit": expect(signed_in),
    "GET /dashboard/downloads": expect(signed_in),
    "GET /dashboard/delete": expect(signed_in),
    "POST /dashboard/delete": expect(signed_in),
    "GET /dashboard/emails": expect(signed_in),
    "POST /dashboard/emails": expect(signed_in),
    "POST /dashboard/emails/{action}": expect(signed_in, found=False),
    "GET /dashboard/keys": expect(signed_in),
    "POST /dashboard/keys": expect(signed_in),
    "POST /dashboard/keys/revoke": expect(signed_in, found=False),
    "POST /dashboard/keys/revoke-all": expect(
        signed_in, tried_by=lambda caller: not signed_in(caller)
    ),
    "POST /dashboard/keys/tokens/{token}/revoke": expect(signed_in, found=False),
    "GET /dashboard/security": expect(signed_in),
    "POST /dashboard/security/begin": expect(signed_in),
    "GET /dashboard/security/setup": expect(signed_in),
    "POST /dashboard/security/confirm": expect(signed_in),
    "POST /dashboard/security/recovery": expect(signed_in, found=False),
    "POST /dashboard/security/off": expect(signed_in),
    "GET /oauth/device": expect(signed_in),
    "POST /oauth/device": expect(signed_in),
    "GET /oauth/device/authorize": expect(signed_in, found=False),
    "POST /oauth/device/authorize": expect(signed_in, found=False),
    "GET /oauth/authorize": expect(signed_in, found=False),
    "POST /oauth/authorize": expect(signed_in, found=False),
    "GET /orgs": expect(signed_in),
    "POST /orgs": expect(signed_in),
    "GET /orgs/{name}": expect(of_role("read")),
    "POST /orgs/{name}/members": expect(of_role("admin"), fields={"who": "unknown"}),
    "POST /orgs/{name}/members/{who}": expect(of_role("admin"), fields={"role": "king"}),
    "POST /orgs/{name}/keys": expect(of_role("admin")),
    "POST /orgs/{name}/keys/revoke": expect(
        of_role("admin"), fields={"key": "spare"}, again=_spare_key_of_acme
    ),
    "POST /orgs/{name}/keys/administration": expect(
        of_role("admin"), fields={"key": "spare", "may": "yes"}
    ),
    "POST /orgs/{name}/policies": expect(of_role("admin")),
    "POST /orgs/{name}/policies/delete": expect(
        of_role("admin"), fields={"policy": "strict"}, again=_policy
    ),
    "GET /projects": expect(signed_in),
    "POST /orgs/{name}/projects": expect(of_role("write")),
    "GET /orgs/{name}/projects": expect(of_role("read")),
    "GET /orgs/{name}/projects/{project}": expect(of_role("read"), found=False),
    "POST /orgs/{name}/projects/{project}": expect(
        of_role("write"), fields={"act": "remove"}, found=False
    ),
    "GET /orgs/{name}/projects/{project}/sbom": expect(of_role("read"), found=False),
    "GET /orgs/{name}/projects/{project}/lock": expect(of_role("read"), found=False),
    "GET /orgs/{name}/webhooks": expect(of_role("admin")),
    "POST /orgs/{name}/webhooks": expect(of_role("admin")),
    "GET /orgs/{name}/webhooks/{id}": expect(of_role("admin"), found=False),
    "POST /orgs/{name}/webhooks/{id}": expect(
        of_role("admin"), fields={"act": "test"}, found=False
    ),
    "GET /orgs/{name}/publishers": expect(of_role("admin")),
    "POST /orgs/{name}/publishers": expect(of_role("admin")),
    "GET /staged": expect(signed_in),
    "GET /staged/{repository}/{name}/{version}": expect(signed_in, found=False),
    "POST /staged/{repository}/{name}/{version}": expect(signed_in, found=False),
    "GET /orgs/{name}/publishing": expect(of_role("admin")),
    "POST /orgs/{name}/publishing": expect(of_role("admin")),
    "POST /orgs/{name}/publishing/retention": expect(of_role("admin")),
    "POST /orgs/{name}/publishing/restore": expect(of_role("admin"), found=False),
    "GET /orgs/{name}/invitations": expect(of_role("admin")),
    "POST /orgs/{name}/invitations": expect(of_role("admin")),
    "GET /invitation": expect(no_one),
    "POST /invitation": expect(no_one),
    "POST /manage/{repository}/{name}/approvals": expect(
        of_role("admin"), fields={"approvals": "many"}
    ),
    "POST /manage/{repository}/{name}/secret-scan": expect(of_role("admin")),
    "POST /manage/{repository}/{name}/retention": expect(of_role("admin"), fields={"keep": "0"}),
    "POST /manage/{repository}/{name}/restore": expect(
        of_role("admin"), fields={"version": "9.9.9"}, found=False
    ),
    "POST /manage/{repository}/{name}/retire": expect(
        of_role("write"), fields={"version": "1.0.0", "reason": "none"}
    ),
    "POST /manage/{repository}/{name}/unretire": expect(
        of_role("write"), fields={"version": "1.0.0"}
    ),
    "POST /manage/{repository}/{name}/block": expect(of_role("admin")),
    "POST /manage/{repository}/{name}/unblock": expect(
        of_role("admin"), fields={"id": "deny spare"}, again=_rule
    ),
    "POST /manage/{repository}/{name}/owner": expect(
        of_role("admin"), fields={"who": "reader", "level": "none"}
    ),
    "POST /manage/{repository}/{name}/publisher": expect(
        of_role("admin"), fields={"issuer": "github", "sources": ""}
    ),
    "POST /manage/{repository}/{name}/unpublisher": expect(
        of_role("admin"), fields={"id": "x"}, found=False
    ),
    "POST /manage/{repository}/{name}/trusted-only": expect(
        of_role("admin"), fields={"only": "no"}
    ),
    "POST /manage/{repository}/{name}/disown": expect(of_role("admin"), fields={"who": "reader"}),
}

OPERATOR = by_name("operator")
ADMINISTRATION = {
    "GET ": expect(OPERATOR),
    "GET /live": expect(OPERATOR),
    "POST /checks": expect(OPERATOR),
    "GET /repositories": expect(OPERATOR),
    "POST /repositories/public-packages": expect(OPERATOR, fields={"choice": "allow"}),
    "POST /repositories/quota": expect(
        OPERATOR, fields={"repository": "acme", "edit": "acme", "packages": "200"}
    ),
    "GET /packages": expect(OPERATOR),
    "GET /packages/{repository}/{name}": expect(OPERATOR),
    "POST /packages/{repository}/{name}/owner": expect(OPERATOR),
    "POST /packages/{repository}/{name}/remove": expect(OPERATOR),
    "GET /secrets": expect(OPERATOR),
    "POST /secrets/scan": expect(OPERATOR),
    "GET /cluster": expect(OPERATOR),
    "GET /storage": expect(OPERATOR),
    "POST /storage/test": expect(OPERATOR),
    "POST /storage/count": expect(OPERATOR),
    "GET /backups": expect(OPERATOR),
    "POST /backups/new": expect(OPERATOR, found=False),
    "POST /backups/verify": expect(OPERATOR, found=False),
    "POST /backups/download": expect(OPERATOR, found=False),
    "GET /users": expect(OPERATOR),
    "GET /users/{who}/access": expect(OPERATOR),
    "POST /users/new": expect(OPERATOR),
    "POST /users/{name}/{act}": expect(OPERATOR, path={"name": "keeper", "act": "enable"}),
    "GET /organizations": expect(OPERATOR),
    "POST /organizations": expect(OPERATOR),
    "POST /organizations/{name}/members": expect(
        OPERATOR, path={"name": "acme"}, fields={"who": "boss", "role": "king"}
    ),
    "GET /jobs": expect(OPERATOR),
    "GET /jobs/{id}": expect(OPERATOR, found=False),
    "GET /jobs/{id}/live": expect(OPERATOR, found=False),
    "POST /jobs/{id}/stop": expect(OPERATOR, found=False),
    "GET /cached-packages": expect(OPERATOR, found=False),
    "GET /cached-packages/{name}": expect(OPERATOR, found=False),
    "POST /cached-packages/evict": expect(OPERATOR, found=False),
    "POST /cached-packages/refresh": expect(OPERATOR, found=False),
    "POST /cached-packages/{name}/forget": expect(OPERATOR, found=False),
    "GET /keys": expect(OPERATOR),
    "POST /keys/revoke": expect(OPERATOR, found=False),
    "GET /sso": expect(OPERATOR),
    "POST /sso/groups": expect(OPERATOR),
    "POST /sso/require": expect(OPERATOR),
    "POST /sso/exempt": expect(OPERATOR),
    "POST /sso/exempt/remove": expect(OPERATOR, found=False),
    "POST /sso/groups/remove": expect(
        OPERATOR, fields={"group": "nobody", "right": "admin"}, found=False
    ),
    "GET /names": expect(OPERATOR),
    "POST /names/allow": expect(OPERATOR),
    "POST /names/disallow": expect(OPERATOR, found=False),
    "POST /names/reserve": expect(OPERATOR),
    "POST /names/release": expect(OPERATOR, found=False),
    "GET /webhooks": expect(OPERATOR),
    "POST /webhooks": expect(OPERATOR),
    "GET /webhooks/{id}": expect(OPERATOR, found=False),
    "POST /webhooks/{id}": expect(OPERATOR, fields={"act": "test"}, found=False),
    "GET /audit": expect(OPERATOR),
    "GET /downloads": expect(OPERATOR),
    "GET /outgoing-email": expect(OPERATOR),
    "POST /outgoing-email/again": expect(OPERATOR, found=False),
    "GET /announcement": expect(OPERATOR),
    "POST /announcement": expect(OPERATOR),
    "POST /announcement/clear": expect(OPERATOR),
    "GET /rules": expect(OPERATOR),
    "POST /rules/new": expect(OPERATOR),
    "POST /rules/remove": expect(OPERATOR, found=False),
    "GET /upstream": expect(OPERATOR, found=False),
    "POST /upstream": expect(OPERATOR, found=False),
    "POST /upstream/test": expect(OPERATOR, found=False),
    "GET /vendors": expect(OPERATOR),
    "GET /sources": expect(OPERATOR),
    "POST /sources": expect(OPERATOR),
    "POST /sources/remove": expect(OPERATOR),
    "POST /sources/evict": expect(OPERATOR),
    "POST /vendors": expect(OPERATOR),
    "GET /vendors/{name}": expect(OPERATOR, path={"name": "vendor"}),
    "POST /vendors/{name}": expect(OPERATOR, path={"name": "vendor"}),
    "POST /vendors/{name}/test": expect(OPERATOR, path={"name": "vendor"}),
    "POST /vendors/{name}/remove": expect(OPERATOR, found=False),
}
PAGES |= _below("/admin", ADMINISTRATION)
