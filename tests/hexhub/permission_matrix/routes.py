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
class Ask:
    """Who is let in, and what is sent.

    `found`: whether who is let in gets something; where not, a 404 says nothing of them.
    `tried_by`: who asks at all, where the request would end what the others need.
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


def ask(who: Rule, value: object = None, **more: Any) -> Ask:
    return Ask(who=who, value=value, **more)


# What a credential grants


def reads(caller: Caller) -> bool:
    """Whether the API answers reads to what this caller shows; nobody reads what is public."""
    kinds = {grant.partition(":")[0] for grant in caller.grants}
    return caller.alive and (
        caller.nobody or caller.password or bool(kinds & {"api", "package", "organization"})
    )


def writes(caller: Caller, package: str = "", *, administration: bool = False) -> bool:
    """Whether it takes writes: of everything, of one package, or for the administration of `acme`.

    A token that acts for a person asks for a second factor, which nobody here has.
    """
    enough = {"api", f"package:{package}"} | ({"organization"} if administration else set())
    person_by_token = caller.token and not caller.organization
    granted = caller.password or bool(enough & caller.grants)
    return caller.alive and not caller.nobody and not person_by_token and granted


def fetches(caller: Caller, *also: str) -> bool:
    """Whether it opens the repository of `acme` to a member."""
    enough = {"repositories", "repository:acme", *also}
    return (
        caller.alive and (caller.job or caller.is_at_least("read")) and bool(enough & caller.grants)
    )


def fetches_package(caller: Caller) -> bool:
    return fetches(caller, "fetch:acme/sec")


def downloads(caller: Caller) -> bool:
    """Whether the API hands out files of `acme`: what the repository asks for, and reading."""
    return member(caller) and (caller.password or fetches(caller))


# Who may call


def anyone(caller: Caller) -> bool:
    """On the API a credential that is no good is told so, even where none is needed."""
    return caller.alive


def everybody(caller: Caller) -> bool:
    return True


def no_one(caller: Caller) -> bool:
    """Who holds a link, or is served only with other settings."""
    return False


def account(caller: Caller) -> bool:
    return reads(caller) and not caller.nobody


def account_of_any_kind(caller: Caller) -> bool:
    """Whoever shows a credential that is good for anything."""
    return caller.alive and not caller.nobody


def gets_a_profile(caller: Caller) -> bool:
    """An anonymous caller, or a credential that can download public packages."""
    is_limited = bool(caller.grants) and set(caller.grants) <= {"mcp", "admin:read"}
    return caller.alive and not caller.password and not is_limited


def tests_a_key(caller: Caller) -> bool:
    return account(caller) and not caller.password


def person(caller: Caller) -> bool:
    return account(caller) and caller.person is not None


def asks_tools(caller: Caller) -> bool:
    """Whether the tools for assistants answer: reads of the API, or the permission for them alone."""
    return reads(caller) or (caller.alive and "mcp" in caller.grants)


def member(caller: Caller) -> bool:
    return account(caller) and caller.is_at_least("read")


def own_keys(caller: Caller) -> bool:
    return writes(caller) and caller.person is not None


def manages_keys(caller: Caller) -> bool:
    """Members who write; a key of the organization only as its administrator."""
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
    """Whether a browser shows a session that counts."""
    return caller.browser and caller.alive and not caller.nobody


def with_a_form(caller: Caller) -> bool:
    """Anybody whose form was made for this browser; those of an ended session were not."""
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


async def _unmade(world: World, caller: Caller) -> None:
    assert (await world.boss("DELETE", "/api/orgs/acme/keys/made")).status == 200


async def _published(name: str, world: World, caller: Caller) -> None:
    await world.publish(name)


async def _policy(world: World, caller: Caller) -> None:
    await world.policy()


NO_ARCHIVE = b"no archive"
OF_RELEASE = "/releases/{version}"


def _of_packages(name: str, read: Rule, fetch: Rule, publish: Rule, own: Rule) -> dict[str, Ask]:
    """The routes of one package."""
    again = partial(_published, name)

    def polls(caller: Caller) -> bool:
        """Unlike an upload, a poll with a user's token needs no second factor."""
        return publish(replace(caller, token=False))

    return {
        "GET ": ask(read),
        "GET /audit-logs": ask(read),
        f"GET {OF_RELEASE}": ask(read),
        f"GET {OF_RELEASE}/docs": ask(read),
        f"GET {OF_RELEASE}/download": ask(fetch),
        f"GET {OF_RELEASE}/docs/download": ask(fetch),
        "GET /owners": ask(read),
        "GET /owners/{who}": ask(read),
        "POST /releases": ask(publish, data=NO_ARCHIVE),
        f"GET {OF_RELEASE}/provenance": ask(read, found=False),
        f"GET {OF_RELEASE}/staged": ask(polls, found=False),
        f"GET {OF_RELEASE}/docs/staged": ask(polls, found=False),
        f"GET {OF_RELEASE}/secrets": ask(publish),
        f"DELETE {OF_RELEASE}": ask(publish, again=again),
        f"POST {OF_RELEASE}/retire": ask(publish, {}),
        f"DELETE {OF_RELEASE}/retire": ask(publish),
        "POST /retire": ask(publish, {}),
        f"POST {OF_RELEASE}/docs": ask(publish, data=NO_ARCHIVE),
        f"DELETE {OF_RELEASE}/docs": ask(publish, again=again),
        "PUT /owners/{who}": ask(own, {"level": "none"}, path={"who": "reader"}),
        "DELETE /owners/{who}": ask(own, path={"who": "reader"}),
        f"POST {OF_RELEASE}/approve": ask(own, {}, found=False),
        f"POST {OF_RELEASE}/reject": ask(own, {}, found=False),
        f"POST {OF_RELEASE}/restore": ask(own, {}, found=False),
        "GET /retention": ask(own),
        "PUT /retention": ask(own, {"keep": 0}),
        "DELETE /retention": ask(own, found=False),
        "GET /publishing": ask(own),
        "PATCH /publishing": ask(own, {"x": 1}),
        "GET /publishers": ask(own),
        "POST /publishers": ask(own, {}),
        "DELETE /publishers/{id}": ask(own, found=False),
    }


def _below(prefix: str, routes: Mapping[str, Ask]) -> dict[str, Ask]:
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
        "GET /api": ask(anyone),
        "GET /openapi.yaml": ask(everybody),
        "GET /schema/hub.json": ask(everybody),
        "GET /admin/configuration": ask(sets_up),
        "PUT /admin/configuration": ask(sets_up, data=b"["),
        "GET /auth": ask(tests_a_key, query="?domain=api&resource=read"),
        "GET /users/me": ask(person),
        "GET /users/me/audit-logs": ask(person),
        "GET /users/{who}": ask(anyone),
        "GET /users/{who}/test": ask(account),
        "POST /users": ask(no_one, {"username": "new"}),
        "POST /users/{who}/reset": ask(anyone, path={"who": "nobody_by_this_name"}),
        "GET /oidc/audience": ask(anyone),
        "GET /trusted-publishing/audience": ask(anyone),
        "POST /trusted-publishing/token": ask(anyone, {}),
        "DELETE /trusted-publishing/token": ask(
            account_of_any_kind, found=False, tried_by=lambda caller: not caller.job
        ),
        "POST /short_url": ask(anyone, {}),
        "POST /oauth/device_authorization": ask(no_one, {}),
        "POST /oauth/token": ask(anyone, {}),
        "POST /oauth/revoke": ask(anyone, {}),
        "POST /oauth/revoke_by_hash": ask(anyone, {}),
        "GET /packages": ask(reads),
        "GET /repos": ask(reads),
        "GET /repos/{repository}": ask(member),
        "GET /repos/{repository}/packages": ask(member),
        "GET /repos/{repository}/staged": ask(member),
        "POST /publish": ask(publishes_public, query="?replace=false", data=package("pub")),
        "POST /repos/{repository}/publish": ask(
            publishes_private, query="?replace=false", data=package("sec")
        ),
        "GET /keys": ask(person),
        "GET /keys/{key}": ask(person),
        # Without a mirror, these are keys too. `test_header_relay.py` covers the key lists.
        "GET /keys/intermediate": ask(person, found=False, headers={"Accept": "*/*"}),
        "GET /keys/signing": ask(person, found=False, headers={"Accept": "*/*"}),
        "POST /keys": ask(own_keys, {"name": ""}),
        "DELETE /keys/{key}": ask(own_keys, again=_spare_key),
        "DELETE /keys": ask(own_keys, tried_by=lambda caller: not own_keys(caller)),
        "GET /orgs": ask(reads),
        "GET /orgs/{organization}": ask(member),
        "POST /orgs/{organization}": ask(administers, {"seats": "x"}),
        "GET /orgs/{organization}/audit-logs": ask(member),
        "GET /orgs/{organization}/members": ask(member),
        "GET /orgs/{organization}/members/{who}": ask(member),
        "POST /orgs/{organization}/members": ask(administers, {"name": "unknown"}),
        "POST /orgs/{organization}/members/{who}": ask(administers, {"role": "king"}),
        "DELETE /orgs/{organization}/members/{who}": ask(administers, path={"who": "unknown"}),
        "GET /orgs/{organization}/keys": ask(member),
        "GET /orgs/{organization}/keys/{key}": ask(member),
        "POST /orgs/{organization}/keys": ask(manages_keys, KEY),
        "DELETE /orgs/{organization}/keys/{key}": ask(administers, again=_spare_key_of_acme),
        "DELETE /orgs/{organization}/keys": ask(
            administers, tried_by=lambda caller: not administers(caller)
        ),
        "GET /orgs/{organization}/policies": ask(member),
        "GET /orgs/{organization}/policies/{policy}": ask(member),
        "PUT /orgs/{organization}/policies/{policy}": ask(
            administers, {}, path={"policy": "No name"}
        ),
        "DELETE /orgs/{organization}/policies/{policy}": ask(administers, again=_policy),
        "GET /orgs/{organization}/projects": ask(member),
        "GET /orgs/{organization}/projects/{project}": ask(member, found=False),
        "DELETE /orgs/{organization}/projects/{project}": ask(sends_locks, found=False),
        "PUT /orgs/{organization}/projects/{project}/lock": ask(
            sends_locks, query="?fail=none", data=NO_ARCHIVE
        ),
        "GET /orgs/{organization}/projects/{project}/lock": ask(member, found=False),
        "GET /orgs/{organization}/projects/{project}/sbom": ask(member, found=False),
        "GET /orgs/{organization}/accepted-advisories": ask(member),
        "PUT /orgs/{organization}/accepted-advisories/{advisory}": ask(
            administers, {}, path={"advisory": "CVE-1"}
        ),
        "DELETE /orgs/{organization}/accepted-advisories/{advisory}": ask(
            administers, path={"advisory": "CVE-1"}, found=False
        ),
        "PUT /orgs/{organization}/projects/{project}/accepted-advisories/{advisory}": ask(
            sends_locks, {}, path={"advisory": "CVE-1"}
        ),
        "DELETE /orgs/{organization}/projects/{project}/accepted-advisories/{advisory}": ask(
            sends_locks, path={"advisory": "CVE-1"}, found=False
        ),
        "POST /check": ask(reads, query="?fail=none", data=NO_ARCHIVE),
        "GET /orgs/{organization}/hooks": ask(administers),
        "POST /orgs/{organization}/hooks": ask(administers, {}),
        "GET /orgs/{organization}/hooks/{id}": ask(administers, found=False),
        "PATCH /orgs/{organization}/hooks/{id}": ask(administers, {}, found=False),
        "DELETE /orgs/{organization}/hooks/{id}": ask(administers, found=False),
        "POST /orgs/{organization}/hooks/{id}/test": ask(administers, found=False),
        "GET /orgs/{organization}/hooks/{id}/deliveries": ask(administers, found=False),
        "POST /orgs/{organization}/hooks/{id}/deliveries/{delivery}/redeliver": ask(
            administers, found=False
        ),
        "GET /orgs/{organization}/retention": ask(administers),
        "PUT /orgs/{organization}/retention": ask(administers, {"keep": 0}),
        "DELETE /orgs/{organization}/retention": ask(administers, found=False),
        "GET /orgs/{organization}/publishing": ask(member),
        "PATCH /orgs/{organization}/publishing": ask(administers, {"secret_scan": "x"}),
        "GET /orgs/{organization}/invitations": ask(administers),
        "POST /orgs/{organization}/invitations": ask(administers, {}),
        "DELETE /orgs/{organization}/invitations/{email}": ask(administers, found=False),
        # Only in test mode.
        "POST /repo": ask(no_one, {}),
        "POST /oauth_client": ask(no_one, {}),
        "POST /oauth_token": ask(no_one, {}),
        "POST /oauth_device_authorize": ask(no_one, {}),
        "GET /oauth_device_pending": ask(no_one),
    }
)
"""Below `/api`, and again at the root for clients."""


def _also(grant: str, prefix: str, *names: str) -> None:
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
_also("publish:pub", "", "GET /users/me", "GET /packages", "POST /check", "POST /publish")
_also("publish:pub", "/packages/{name}", *BUILD_READS, *UPLOADS)
_also("publish:acme/sec", "", "GET /packages", "POST /check")
_also("publish:acme/sec", "/packages/{name}", *BUILD_READS)
_also("publish:acme/sec", "/repos/{repository}", "GET /packages", "GET /staged", "POST /publish")
_also("publish:acme/sec", "/repos/{repository}/packages/{name}", *BUILD_READS, *UPLOADS)
RETIREMENTS = ["POST /retire", f"POST {OF_RELEASE}/retire", f"DELETE {OF_RELEASE}/retire"]
_also("releases", "", "GET /users/me", "POST /check", "GET /repos/{repository}/staged")
for _prefix in ("", "/repos/{repository}"):
    _also("fetch:acme/sec", f"{_prefix}/packages/{{name}}", *BUILD_READS)
    _also("releases", _prefix, "GET /packages", "POST /publish")
    _also("releases", f"{_prefix}/packages/{{name}}", *BUILD_READS, *UPLOADS, *RETIREMENTS)
_also(
    "project:acme/x",
    "/orgs/{organization}/projects/{project}",
    "GET ",
    "PUT /lock",
    "GET /lock",
    "GET /sbom",
)

API_AGAIN = {
    # A key of the organization that reaches beyond its repository. Its creator needs `api` too.
    "POST /orgs/{organization}/keys": ask(
        lambda caller: administers(caller) and writes(caller), {"name": "made"}, again=_unmade
    ),
}
"""Further requests to some of these, where it depends on what is asked for."""

# The repository. A credential that is no good is nobody's there, and what may not be read is not there.


def _repository(who: Rule, name: str, lists: Rule | None = None) -> dict[str, Ask]:
    return {
        "GET /names": ask(lists or who),
        "GET /versions": ask(lists or who),
        "GET /packages/{name}": ask(who),
        "GET /tarballs/{file}": ask(who, path={"file": f"{name}-1.0.0.tar"}),
        "GET /docs/{file}": ask(who, path={"file": f"{name}-1.0.0.tar.gz"}),
    }


def _of_vendor(routes: Mapping[str, Ask]) -> dict[str, Ask]:
    """The vendor is unreachable, so a caller who is let in gets 503."""
    path = {"repository": "vendor", "name": "paid"}
    return {route: replace(each, path={**each.path, **path}) for route, each in routes.items()}


REPOSITORY = (
    _repository(everybody, "pub")
    | _below("/repos/{repository}", _repository(fetches_package, "sec", lists=fetches))
    | _below("/upstreams/{repository}", _of_vendor(_repository(fetches, "sec")))
    | {
        f"GET /{base}/{{repository}}/keys/{name}": ask(fetches, path={"repository": "vendor"})
        for base in ("repos", "upstreams")
        for name in ("intermediate", "signing")
    }
    | {
        "GET /repos/{repository}/policies/{policy}": ask(fetches),
        "GET /upstreams/{repository}/public_key": ask(fetches, path={"repository": "vendor"}),
        "GET /git/{repository}/{name}/info/refs": ask(
            fetches_package, query="?service=git-upload-pack"
        ),
        "POST /git/{repository}/{name}/git-upload-pack": ask(fetches_package, data=b"0000"),
        "POST /git/{repository}/{name}/git-receive-pack": ask(no_one),
        "GET /sources/{location*}": ask(everybody, path={"location": "host/;"}),
        "POST /sources/{location*}": ask(everybody, path={"location": "host/;/git-upload-pack"}),
        "GET /sources/-/gitconfig": ask(everybody),
        "PUT /sources/-/gitconfig": ask(everybody, data=b"%{}"),
        "GET /hexhub-setup": ask(everybody),
        "GET /setup/profile": ask(gets_a_profile),
        "GET /sources/-/install.exs": ask(everybody),
        "GET /sources/-/nifs/{name}/{version}/{file}": ask(everybody, found=False),
        "GET /sources/-/platforms/{platform}/nifs/{name}/{version}": ask(
            everybody, path={"platform": "linux-x64"}
        ),
        "GET /sources/-/platforms/{platform}/tools/{tool}/{version}": ask(everybody, found=False),
        "GET /public_key": ask(everybody),
        "GET /repos/{repository}/public_key": ask(everybody),
        "GET /installs/{file*}": ask(everybody, path={"file": "hex-1.x.csv"}, found=False),
        "GET /builds/{file*}": ask(everybody, path={"file": "x"}, found=False),
    }
)
"""At the root, and again below `/repo`."""

DOCS = {
    "GET /docs/{name}": ask(everybody),
    "GET /docs/{name}/{rest*}": ask(everybody, path={"rest": "1.0.0/index.html"}),
    "GET /repos/{repository}/docs/{name}": ask(reads_docs),
    "GET /repos/{repository}/docs/{name}/{rest*}": ask(
        reads_docs, path={"rest": "1.0.0/index.html"}
    ),
}

OPERATION = {
    "POST /mcp": ask(asks_tools, {"jsonrpc": "2.0", "id": 1, "method": "ping"}),
    "POST /mcp/oauth": ask(
        lambda caller: not caller.nobody and asks_tools(caller),
        {"jsonrpc": "2.0", "id": 1, "method": "ping"},
    ),
    "GET /mcp/oauth": ask(no_one),
    "DELETE /mcp/oauth": ask(no_one),
    "POST /oauth/register": ask(everybody, {"redirect_uris": ["http://localhost/callback"]}),
    "GET /.well-known/oauth-protected-resource/mcp/oauth": ask(everybody),
    "GET /mcp": ask(no_one),
    "DELETE /mcp": ask(no_one),
    "GET /.well-known/oauth-protected-resource": ask(everybody),
    "GET /.well-known/oauth-protected-resource/mcp": ask(everybody),
    "GET /.well-known/oauth-authorization-server": ask(everybody),
    "GET /status": ask(everybody),
    "GET /health": ask(everybody),
    "GET /health/live": ask(everybody),
    "GET /health/read": ask(everybody),
    "GET /health/ready": ask(everybody),
    "GET /metrics": ask(everybody),
    "GET /api/admin/openapi.json": ask(everybody),
    "GET /api/cluster/status": ask(everybody),
    "POST /api/cluster/join": ask(operates, {}),
    "POST /api/cluster/leave": ask(operates, {}, tried_by=lambda caller: not operates(caller)),
    # Only where the settings name a provider, and for the company's directory alone.
    "GET /scim/v2/{path*}": ask(no_one),
    "POST /scim/v2/{path*}": ask(no_one),
    "PUT /scim/v2/{path*}": ask(no_one),
    "PATCH /scim/v2/{path*}": ask(no_one),
    "DELETE /scim/v2/{path*}": ask(no_one),
}

# Pages, for browsers: what they show is a session


def of_role(role: str) -> Rule:
    return lambda caller: signed_in(caller) and caller.is_at_least(role)


def by_name(*names: str) -> Rule:
    return lambda caller: signed_in(caller) and caller.person in names


SEC = {"repository": "acme", "name": "sec"}
PAGES = {
    "GET /": ask(everybody),
    "GET /recent.json": ask(everybody),
    "GET /first-run": ask(no_one),
    "POST /first-run": ask(no_one),
    "GET /password/new": ask(everybody),
    "POST /password/new": ask(no_one),
    "GET /password/reset": ask(everybody, found=False),
    "POST /password/reset": ask(with_a_form, found=False),
    "GET /email/verify": ask(no_one),
    "POST /email/verify": ask(no_one),
    "POST /theme": ask(everybody, fields={"theme": "dark"}),
    "GET /assets/{file}": ask(everybody, found=False),
    "GET /favicon.ico": ask(everybody),
    "GET /hexsearch.xml": ask(everybody),
    "GET /robots.txt": ask(everybody),
    "GET /llms.txt": ask(everybody),
    "GET /sitemap.xml": ask(everybody),
    "GET /docs": ask(everybody),
    "GET /search": ask(everybody),
    "GET /search.json": ask(everybody),
    "GET /help/manual/{topic*}": ask(everybody, path={"topic": "sso"}),
    "GET /help": ask(everybody),
    "GET /help/{guide}": ask(everybody, found=False),
    "GET /l/{code}": ask(everybody, found=False),
    "GET /{path*}": ask(everybody, found=False),
    "GET /packages": ask(everybody),
    "GET /packages/{name}": ask(everybody),
    "GET /packages/{name}/{rest*}": ask(of_role("read"), path={"name": "acme", "rest": "sec"}),
    "GET /diff/{name}": ask(everybody, found=False),
    "GET /diff/{name}/{range}": ask(everybody),
    "GET /diff/{repository}/{name}/{range}": ask(of_role("read")),
    "GET /diffs": ask(everybody, query="?diffs[]=pub:1.0.0:1.1.0"),
    "GET /preview/{name}": ask(everybody),
    "GET /preview/{name}/{version}": ask(everybody),
    "GET /preview/{name}/{version}/show/{path*}": ask(everybody),
    "GET /dev/dashboard": ask(everybody),
    "GET /dev/dashboard/{rest*}": ask(everybody),
    "GET /badges/{file}": ask(everybody, path={"file": "pub.svg"}),
    "GET /badges/{name}/{file}": ask(everybody, path={"file": "license.svg"}),
    "GET /packages/{name}/badge.svg": ask(everybody),
    "GET /packages/{repository}/{name}/badge.svg": ask(of_role("read")),
    "GET /follow/{repository}/{name}": ask(signed_in),
    "POST /follow/{repository}/{name}": ask(of_role("read"), fields={"kind": "none"}),
    "GET /feeds/releases.xml": ask(everybody),
    "GET /feeds/packages/{file}": ask(everybody, path={"file": "pub.xml"}),
    "GET /feeds/packages/{repository}/{file}": ask(of_role("read"), path={"file": "sec.xml"}),
    "GET /users/{name}": ask(everybody, path={"name": "boss"}),
    "GET /login": ask(everybody),
    "POST /login": ask(with_a_form),
    "POST /login/code": ask(no_one),
    "GET /login/confirm": ask(signed_in),
    "POST /login/confirm": ask(signed_in),
    "POST /login/confirm/code": ask(signed_in, found=False),
    "POST /login/confirm/mail": ask(signed_in, found=False),
    "GET /login/confirm/link": ask(signed_in, found=False),
    "POST /login/confirm/link": ask(signed_in, found=False),
    "POST /login/link": ask(no_one),
    # Only where the settings name a provider.
    "GET /login/sso": ask(no_one),
    "GET /login/sso/callback": ask(no_one),
    "GET /login/sso/account": ask(no_one),
    "POST /login/sso/account": ask(no_one),
    "GET /login/sso/link": ask(no_one),
    "POST /login/sso/link": ask(no_one),
    "POST /login/sso/logout": ask(no_one),
    "GET /dashboard/sso": ask(no_one),
    "POST /dashboard/sso/unlink": ask(no_one),
    "POST /logout": ask(with_a_form, tried_by=lambda caller: not signed_in(caller)),
    "GET /signup": ask(no_one),
    "POST /signup": ask(no_one),
    "GET /setup": ask(everybody),
    "GET /setup/key": ask(signed_in),
    "POST /setup/key": ask(signed_in),
    "GET /dashboard": ask(signed_in),
    "POST /dashboard/profile": ask(signed_in),
    "GET /dashboard/mails": ask(signed_in),
    "POST /dashboard/mails": ask(signed_in),
    "GET /mails/off": ask(no_one),
    "POST /mails/off": ask(no_one),
    "GET /dashboard/password": ask(signed_in),
    "POST /dashboard/password": ask(signed_in),
    "GET /dashboard/sessions": ask(signed_in),
    "POST /dashboard/sessions/{session}/revoke": ask(signed_in, found=False),
    "POST /dashboard/sessions/revoke": ask(signed_in),
    "GET /dashboard/audit": ask(signed_in),
    "GET /dashboard/downloads": ask(signed_in),
    "GET /dashboard/delete": ask(signed_in),
    "POST /dashboard/delete": ask(signed_in),
    "GET /dashboard/emails": ask(signed_in),
    "POST /dashboard/emails": ask(signed_in),
    "POST /dashboard/emails/{action}": ask(signed_in, found=False),
    "GET /dashboard/keys": ask(signed_in),
    "POST /dashboard/keys": ask(signed_in),
    "POST /dashboard/keys/revoke": ask(signed_in, found=False),
    "POST /dashboard/keys/revoke-all": ask(
        signed_in, tried_by=lambda caller: not signed_in(caller)
    ),
    "POST /dashboard/keys/tokens/{token}/revoke": ask(signed_in, found=False),
    "GET /dashboard/security": ask(signed_in),
    "POST /dashboard/security/begin": ask(signed_in),
    "GET /dashboard/security/setup": ask(signed_in),
    "POST /dashboard/security/confirm": ask(signed_in),
    "POST /dashboard/security/recovery": ask(signed_in, found=False),
    "POST /dashboard/security/off": ask(signed_in),
    "GET /oauth/device": ask(signed_in),
    "POST /oauth/device": ask(signed_in),
    "GET /oauth/device/authorize": ask(signed_in, found=False),
    "POST /oauth/device/authorize": ask(signed_in, found=False),
    "GET /oauth/authorize": ask(signed_in, found=False),
    "POST /oauth/authorize": ask(signed_in, found=False),
    "GET /orgs": ask(signed_in),
    "POST /orgs": ask(signed_in),
    "GET /orgs/{name}": ask(of_role("read")),
    "GET /orgs/{name}/manage": ask(of_role("read")),
    "POST /orgs/{name}/members": ask(of_role("admin"), fields={"who": "unknown"}),
    "POST /orgs/{name}/members/{who}": ask(of_role("admin"), fields={"role": "king"}),
    "POST /orgs/{name}/keys": ask(of_role("admin")),
    "POST /orgs/{name}/keys/revoke": ask(
        of_role("admin"), fields={"key": "spare"}, again=_spare_key_of_acme
    ),
    "POST /orgs/{name}/keys/administration": ask(
        of_role("admin"), fields={"key": "spare", "may": "yes"}
    ),
    "POST /orgs/{name}/policies": ask(of_role("admin")),
    "POST /orgs/{name}/policies/delete": ask(
        of_role("admin"), fields={"policy": "strict"}, again=_policy
    ),
    "GET /projects": ask(signed_in),
    "POST /orgs/{name}/projects": ask(of_role("write")),
    "GET /orgs/{name}/projects": ask(of_role("read")),
    "GET /orgs/{name}/projects/{project}": ask(of_role("read"), found=False),
    "POST /orgs/{name}/projects/{project}": ask(
        of_role("write"), fields={"act": "remove"}, found=False
    ),
    "GET /orgs/{name}/projects/{project}/sbom": ask(of_role("read"), found=False),
    "GET /orgs/{name}/projects/{project}/lock": ask(of_role("read"), found=False),
    "GET /orgs/{name}/hooks": ask(of_role("admin")),
    "POST /orgs/{name}/hooks": ask(of_role("admin")),
    "GET /orgs/{name}/hooks/{id}": ask(of_role("admin"), found=False),
    "POST /orgs/{name}/hooks/{id}": ask(of_role("admin"), fields={"act": "test"}, found=False),
    "GET /orgs/{name}/publishers": ask(of_role("admin")),
    "POST /orgs/{name}/publishers": ask(of_role("admin")),
    "GET /staged": ask(signed_in),
    "GET /staged/{repository}/{name}/{version}": ask(signed_in, found=False),
    "POST /staged/{repository}/{name}/{version}": ask(signed_in, found=False),
    "GET /orgs/{name}/publishing": ask(of_role("admin")),
    "POST /orgs/{name}/publishing": ask(of_role("admin")),
    "POST /orgs/{name}/publishing/retention": ask(of_role("admin")),
    "POST /orgs/{name}/publishing/restore": ask(of_role("admin"), found=False),
    "GET /orgs/{name}/invitations": ask(of_role("admin")),
    "POST /orgs/{name}/invitations": ask(of_role("admin")),
    "GET /invitation": ask(no_one),
    "POST /invitation": ask(no_one),
    "GET /manage/{repository}/{name}/{act}": ask(signed_in),
    "POST /manage/{repository}/{name}/approvals": ask(
        of_role("admin"), fields={"approvals": "many"}
    ),
    "POST /manage/{repository}/{name}/secret-scan": ask(of_role("admin")),
    "POST /manage/{repository}/{name}/retention": ask(of_role("admin"), fields={"keep": "0"}),
    "POST /manage/{repository}/{name}/restore": ask(
        of_role("admin"), fields={"version": "9.9.9"}, found=False
    ),
    "POST /manage/{repository}/{name}/retire": ask(
        of_role("write"), fields={"version": "1.0.0", "reason": "none"}
    ),
    "POST /manage/{repository}/{name}/unretire": ask(of_role("write"), fields={"version": "1.0.0"}),
    "POST /manage/{repository}/{name}/owner": ask(
        of_role("admin"), fields={"who": "reader", "level": "none"}
    ),
    "POST /manage/{repository}/{name}/publisher": ask(
        of_role("admin"), fields={"issuer": "github", "sources": ""}
    ),
    "POST /manage/{repository}/{name}/unpublisher": ask(
        of_role("admin"), fields={"id": "x"}, found=False
    ),
    "POST /manage/{repository}/{name}/trusted-only": ask(of_role("admin"), fields={"only": "no"}),
    "POST /manage/{repository}/{name}/disown": ask(of_role("admin"), fields={"who": "reader"}),
}

OPERATOR = by_name("operator")
ADMINISTRATION = {
    "GET ": ask(OPERATOR),
    "GET /live": ask(OPERATOR),
    "GET /repositories": ask(OPERATOR),
    "POST /repositories/quota": ask(OPERATOR, fields={"repository": "acme"}),
    "GET /packages": ask(OPERATOR),
    "GET /packages/{repository}/{name}": ask(OPERATOR),
    "POST /packages/{repository}/{name}/remove": ask(OPERATOR),
    "GET /secrets": ask(OPERATOR),
    "POST /secrets/scan": ask(OPERATOR),
    "GET /cluster": ask(OPERATOR),
    "GET /storage": ask(OPERATOR),
    "POST /storage/test": ask(OPERATOR),
    "POST /storage/count": ask(OPERATOR),
    "GET /backups": ask(OPERATOR),
    "POST /backups/new": ask(OPERATOR, found=False),
    "POST /backups/verify": ask(OPERATOR, found=False),
    "POST /backups/download": ask(OPERATOR, found=False),
    "GET /users": ask(OPERATOR),
    "GET /users/{who}/access": ask(OPERATOR),
    "POST /users/new": ask(OPERATOR),
    "POST /users/{name}/{act}": ask(OPERATOR, path={"name": "keeper", "act": "enable"}),
    "GET /organizations": ask(OPERATOR),
    "POST /organizations": ask(OPERATOR),
    "POST /organizations/{name}/members": ask(
        OPERATOR, path={"name": "acme"}, fields={"who": "boss", "role": "king"}
    ),
    "GET /jobs": ask(OPERATOR),
    "GET /jobs/{id}": ask(OPERATOR, found=False),
    "GET /jobs/{id}/live": ask(OPERATOR, found=False),
    "POST /jobs/{id}/stop": ask(OPERATOR, found=False),
    "GET /kept": ask(OPERATOR, found=False),
    "GET /kept/{name}": ask(OPERATOR, found=False),
    "POST /kept/evict": ask(OPERATOR, found=False),
    "POST /kept/refresh": ask(OPERATOR, found=False),
    "POST /kept/{name}/forget": ask(OPERATOR, found=False),
    "GET /keys": ask(OPERATOR),
    "POST /keys/revoke": ask(OPERATOR, found=False),
    "GET /identity": ask(OPERATOR),
    "POST /identity/groups": ask(OPERATOR),
    "POST /identity/groups/remove": ask(
        OPERATOR, fields={"group": "nobody", "right": "admin"}, found=False
    ),
    "GET /names": ask(OPERATOR),
    "POST /names/allow": ask(OPERATOR),
    "POST /names/disallow": ask(OPERATOR, found=False),
    "POST /names/reserve": ask(OPERATOR),
    "POST /names/release": ask(OPERATOR, found=False),
    "GET /hooks": ask(OPERATOR),
    "POST /hooks": ask(OPERATOR),
    "GET /hooks/{id}": ask(OPERATOR, found=False),
    "POST /hooks/{id}": ask(OPERATOR, fields={"act": "test"}, found=False),
    "GET /audit": ask(OPERATOR),
    "GET /downloads": ask(OPERATOR),
    "GET /mails": ask(OPERATOR),
    "POST /mails/again": ask(OPERATOR, found=False),
    "GET /notice": ask(OPERATOR),
    "POST /notice": ask(OPERATOR),
    "POST /notice/clear": ask(OPERATOR),
    "GET /rules": ask(OPERATOR),
    "POST /rules/new": ask(OPERATOR),
    "POST /rules/remove": ask(OPERATOR, found=False),
    "GET /upstream": ask(OPERATOR, found=False),
    "POST /upstream": ask(OPERATOR, found=False),
    "POST /upstream/test": ask(OPERATOR, found=False),
    "GET /vendors": ask(OPERATOR),
    "GET /sources": ask(OPERATOR),
    "POST /sources": ask(OPERATOR),
    "POST /sources/remove": ask(OPERATOR),
    "POST /sources/evict": ask(OPERATOR),
    "POST /vendors": ask(OPERATOR),
    "GET /vendors/{name}": ask(OPERATOR, path={"name": "vendor"}),
    "POST /vendors/{name}": ask(OPERATOR, path={"name": "vendor"}),
    "POST /vendors/{name}/test": ask(OPERATOR, path={"name": "vendor"}),
    "POST /vendors/{name}/remove": ask(OPERATOR, found=False),
}
PAGES |= _below("/admin", ADMINISTRATION)
