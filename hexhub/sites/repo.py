"""The repository that Hex clients resolve against and fetch from.

Served at the root and under `/repo`, with each organization and named upstream under `/repos/R` of
both. Named upstreams are also under `/upstreams/R`. Unauthorized requests get a 404, because a 401
would start an interactive login that hangs CI. Hex 2.6 gets a 401 for a rejected token and a 403
without a credential. No status depends on whether a name exists.
"""

from __future__ import annotations

from collections.abc import Iterator
from urllib.parse import quote

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.domain.accounts import permissions
from hexhub.domain.core.actors import Actor
from hexhub.errors import Forbidden, HubError, NotFound, SsoRequired, Unauthenticated
from hexhub.formats.repository import resource_path
from hexhub.http import auth, client_workarounds, responses
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler, Route, Routes
from hexhub.mirror.client.hub_detection import HUB_KEY_TYPE
from hexhub.schema import PUBLIC, Policy
from hexhub.sites import repo_mirror, repo_refusals
from hexhub.sites.repo_mirror import OCTETS, REVALIDATE
from hexhub.sites.shared.catalog import visibility
from hexhub.sites.shared.content import archives, refusals

READER = Access("who may fetch from the repository")
ANYONE = Access("anyone")
POLICY_READER = Access("who may read the policy")
UPSTREAM_READER = Access("who may fetch from the upstream")

PRINTED_DOCS_ROUTES = ("/docs/{file}", "/repos/{repository}/docs/{file}")
"""The archive URLs that mix prints after publishing documentation."""
JAVA_DEFAULT_ACCEPT = "text/html, image/gif, image/jpeg"
NEEDS_KEY = (
    "this hub needs an API key for public packages too. Follow its /setup page, or ask an "
    "administrator to set HEXHUB_ANONYMOUS_READ=true"
)
UPSTREAMS = "/upstreams/{repository}"


async def _repo(call: Call, handler: Handler) -> StreamResponse:
    if call.route.pattern in PRINTED_DOCS_ROUTES and (url := _docs_url_for_browser(call)):
        return Response(status=302, headers={"Location": url, "Cache-Control": "no-store"})
    try:
        if call.route.allow is not READER:
            return await handler(call)
        await _require_fetch(call)
        if (
            call.route.pattern.startswith(UPSTREAMS)
            and call.hub.upstreams.get(archives.repository(call)) is None
        ):
            raise NotFound
        return await _serve_reader(call, handler)
    except SsoRequired as error:
        return repo_refusals.encode_sso_refusal(call, error)
    except (HubError, ClusterError) as error:
        return responses.error_text(call, error)


async def _serve_reader(call: Call, handler: Handler) -> StreamResponse:
    try:
        if (upstream := call.hub.upstreams.get(archives.repository(call))) is not None:
            path = call.route.pattern.partition("{repository}/")[2].format_map(call.path)
            response = await repo_mirror.serve_named(call, upstream.mirror, path)
        else:
            response = await handler(call)
    except HubError as error:
        if (wanted := _entry_or_tarball(call)) is None:
            raise
        refusal = await refusals.report(call, wanted, error)
        return await repo_refusals.encode(call, wanted, refusal, error)
    if "name" in call.path and (denials := refusals.describe_denials(call, call.path["name"])):
        repo_refusals.announce(call, response, denials)
    return response


def _entry_or_tarball(call: Call) -> resource_path.Resource | None:
    if "name" in call.path:
        return resource_path.parse(f"packages/{call.path['name']}")
    is_tarball = call.route.pattern.endswith("/tarballs/{file}")
    return resource_path.parse(f"tarballs/{call.path['file']}") if is_tarball else None


def _docs_url_for_browser(call: Call) -> str | None:
    """Return the URL of the hosted documentation if a browser requests its archive.

    Nothing is looked up, so the redirect does not reveal whether the package exists. Browsers are
    recognized by `Accept`, because they omit `Sec-Fetch-Mode` over plain HTTP.
    """
    headers = call.request.headers
    accept = headers.get("Accept", "")
    if not accept.startswith("text/html") or accept.startswith(JAVA_DEFAULT_ACCEPT):
        return None
    archive = resource_path.parse(f"docs/{call.path['file']}")
    if archive is None or "Authorization" in headers:
        return None
    repository = archives.repository(call)
    prefix = "" if repository == PUBLIC else f"/repos/{quote(repository, safe='')}"
    return f"{call.hub.url}{prefix}/docs/{archive.name}/{archive.version}/"


async def _require_fetch(call: Call) -> None:
    """Raise NotFound, as for an unknown name, unless the caller may fetch from the repository."""
    if call.hub.anonymous.reads(archives.repository(call)):
        call.ignores_credential = True
        return
    if archives.viewer(call).is_unrestricted:
        return
    actor = await _actor(call)
    mirrored = call.hub.mirror is not None and call.hub.anonymous.reads_mirror
    with call.hub.store.view() as view:
        repository = permissions.governing_repository(view, archives.repository(call))
        allowed = (
            permissions.may_fetch_public(actor) or mirrored
            if repository == PUBLIC
            else permissions.may_fetch(view, actor, archives.repository(call), _package(call))
        )
    if not allowed:
        if actor.anonymous and archives.repository(call) == PUBLIC:
            responses.prepend_message(call, NEEDS_KEY)
        if actor.anonymous and client_workarounds.handles_auth_errors(call.user_agent):
            raise Forbidden(permissions.MISSING)  # a 404 would hide a failed workload identity
        raise NotFound
    call.actor = actor
    call.cache_grant = auth.cache_grant(call, actor, "fetch", repository)


def _package(call: Call) -> str | None:
    """Return the requested package; None for a list, a policy or a key."""
    return call.path.get("name") or call.path.get("file", "").partition("-")[0] or None


async def _actor(call: Call) -> Actor:
    try:
        if auth.header(call) is not None:
            await auth.sync_permissions(call)
        return await auth.repository_actor(call)
    except auth.RejectedToken:
        raise
    except auth.RevokedKey as error:
        # Only the key's holder receives this message; others get a plain 404.
        call.message = responses.quoted_message(str(error))
        raise NotFound from None
    except Unauthenticated:
        raise NotFound from None


open_routes = Routes(_repo)
upstream_routes = Routes(_repo)
key_routes = Routes(_repo)
routes = Routes(_repo)


@routes.get("/names", allow=READER)
@routes.get("/versions", allow=READER)
@routes.get("/packages/{name}", allow=READER)
async def registry(call: Call) -> StreamResponse:
    """Serve a signed registry resource, local or mirrored."""
    name = call.path.get("name")
    path = f"packages/{name}" if name else call.route.pattern.rpartition("/")[2]
    mirror = archives.mirror_of(call)
    if mirror is not None and (name is None or not archives.is_hosted(call, name)):
        if call.route.pattern.startswith("/repo/"):
            if name is None and not archives.may_read_hosted(call):
                raise NotFound
            return await repo_mirror.serve_merged(call, mirror, path, archives.cache_scope(call))
        return await repo_mirror.serve_transparent(call, mirror, path, archives.cache_scope(call))
    archives.allow_caching(call, name or "")
    signed = await visibility.registry_resource(
        call.hub, archives.viewer(call), archives.repository(call), path
    )
    if call.cache_terms is not None and signed.until is not None:
        call.cache_terms = msgspec.structs.replace(call.cache_terms, until=signed.until.timestamp())
    headers = {
        "Content-Type": OCTETS,
        "Cache-Control": f"{archives.cache_scope(call)}, {REVALIDATE}",
    }
    return repo_mirror.serve_signed(call, signed, headers)


@key_routes.get("/keys/intermediate", allow=READER)
@key_routes.get("/keys/signing", allow=READER)
async def key_list(call: Call) -> StreamResponse:
    """Serve an upstream's key list. `sites/api/key_lists.py` serves those at the root."""
    if (mirror := archives.mirror_of(call)) is None:
        raise NotFound
    path = call.route.pattern.partition("{repository}/")[2]
    return await repo_mirror.key_list(call, mirror, path)


@routes.get("/tarballs/{file}", allow=READER)
async def tarball(call: Call) -> StreamResponse:
    """A package tarball, byte for byte as published. Counted as a download."""
    return await archives.tarball(call, call.path["file"])


@routes.get("/docs/{file}", allow=READER)
async def docs_archive(call: Call) -> StreamResponse:
    """The docs archive of a release."""
    return await archives.docs_archive(call, call.path["file"])


@open_routes.get("/repos/{repository}/policies/{policy}", allow=POLICY_READER)
async def policy(call: Call) -> StreamResponse:
    """A signed dependency policy: a public one for everyone, a private one for members."""
    name = call.path["policy"]
    with call.hub.store.view() as view:
        found = view.get(Policy, archives.repository(call), name)
    public = found is not None and found.visibility == "public"
    if not public or not call.hub.anonymous.reads_hosted:
        await _require_fetch(call)
    signed = await call.hub.registry.hosted.get(archives.repository(call), f"policies/{name}")
    age = "public, max-age=600" if public else "private, max-age=60"
    headers = {"Content-Type": OCTETS, "Cache-Control": age}
    return repo_mirror.serve_signed(call, signed, headers)


@open_routes.get("/public_key", allow=ANYONE)
@open_routes.get("/repos/{repository}/public_key", allow=ANYONE)
async def public_key(call: Call) -> StreamResponse:
    """Serve the hub's public key, or the current or retired key that `fingerprint` names.

    Without the parameter, this always succeeds: a failure corrupts a client's configuration.
    """
    keys = call.hub.keys.registry.public_keys
    if wanted := call.request.query.get("fingerprint"):
        # An unescaped `+` in a query string is decoded as a space.
        keys = [key for key in keys if key.fingerprint == wanted.replace(" ", "+")]
        if not keys:
            raise NotFound
    return _pem_response(keys[0].pem, "public")


@upstream_routes.get("/public_key", allow=UPSTREAM_READER)
async def upstream_public_key(call: Call) -> StreamResponse:
    """Serve a named upstream's public key to those who can fetch from it.

    A failure corrupts Hex's configuration, so Hex gets the hub's key and reports a mismatch.
    """
    try:
        await _require_fetch(call)
        if (upstream := call.hub.upstreams.get(archives.repository(call))) is None:
            raise NotFound
    except (NotFound, Forbidden):
        if not client_workarounds.is_hex(call.user_agent):
            raise
        return _pem_response(call.hub.keys.registry.public.pem, "private")
    return _pem_response(upstream.row.public_key, "private")


def _pem_response(pem: str, scope: str) -> Response:
    headers = {"Content-Type": HUB_KEY_TYPE, "Cache-Control": f"{scope}, {REVALIDATE}"}
    return Response(body=pem.encode(), headers=headers)


@open_routes.get("/installs/{file*}", allow=ANYONE)
async def installs(call: Call) -> StreamResponse:
    """Serve mirrored Hex and rebar3 builds. Without an upstream, an empty list avoids warnings."""
    if call.hub.mirror is not None:
        return await repo_mirror.install(call, call.hub.mirror, call.path["file"])
    if call.path["file"] != "hex-1.x.csv":
        raise NotFound
    return Response(
        body=b"", headers={"Content-Type": "text/csv", "Cache-Control": "public, max-age=3600"}
    )


@open_routes.get("/builds/{file*}", allow=ANYONE)
async def builds(call: Call) -> StreamResponse:
    """Builds of Elixir and OTP, from the upstream."""
    if call.hub.mirror is None:
        raise NotFound
    return await repo_mirror.build(call, call.hub.mirror, call.path["file"])


def all_routes() -> Iterator[Route]:
    """Yield the repository routes under every prefix."""
    for base in ("", "/repo"):
        yield from open_routes.under(base)
        yield from routes.under(base)
        yield from routes.under(f"{base}/repos/{{repository}}")
    yield from routes.under(UPSTREAMS)
    yield from upstream_routes.under(UPSTREAMS)
    yield from key_routes.under(UPSTREAMS)
    yield from key_routes.under("/repos/{repository}")
