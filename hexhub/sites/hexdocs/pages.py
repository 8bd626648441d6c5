"""Serves the files of a package's documentation."""

from __future__ import annotations

from urllib.parse import quote

from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.actions.catalog import visible_releases
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.errors import HubError, NotFound, Unreachable
from hexhub.http import auth, responses
from hexhub.http.call import Call
from hexhub.http.response_cache.terms import CacheTerms
from hexhub.http.routes import Access, Handler, Routes
from hexhub.schema import Release
from hexhub.sites.hexdocs import access_tokens, file_responses, generated, navigation, not_found
from hexhub.sites.hexdocs.access_tokens import SessionLoader
from hexhub.sites.shared.content import docs_markdown, upstream_docs
from hexhub.sites.shared.urls import docs_urls, package_links, upstream_targets
from hexhub.sites.shared.urls.docs_urls import DocsTarget

ALLOW = Access("who may read the documentation")


def routes(recognise: SessionLoader) -> Routes:
    """Build the documentation routes. Their prefix may contain `{repository}`."""

    async def docs_pages(call: Call, handler: Handler) -> StreamResponse:
        try:
            await recognise(call)
            return await handler(call)
        except (NotFound, Unreachable) as error:
            return await not_found.page(call, error)
        except (HubError, ClusterError) as error:
            return responses.error_text(call, error)

    docs_routes = Routes(docs_pages)
    docs_routes.get("/{name}", allow=ALLOW)(show)
    docs_routes.get("/{name}/{rest*}", allow=ALLOW)(show)
    return docs_routes


def top_routes(recognise: SessionLoader) -> Routes:
    """Build the `/` and `/robots.txt` routes of `DOCS_HOST`."""

    async def plain(call: Call, handler: Handler) -> StreamResponse:
        return await handler(call)

    docs_routes = Routes(plain)
    docs_routes.get("/", allow=ALLOW)(_top)
    docs_routes.get("/robots.txt", allow=ALLOW)(_robots)
    return docs_routes


async def _top(call: Call) -> StreamResponse:
    return file_responses.redirect(f"{call.hub.url}/docs")


async def _robots(call: Call) -> StreamResponse:
    return Response(text="User-agent: *\nDisallow: /repos/\n")


async def show(call: Call) -> StreamResponse:
    """Serve an uploaded or generated documentation file."""
    place, token, path = docs_urls.requested(call)
    repository, name, version = place.repository, place.name, place.version
    # A sign-in gateway exempts token URLs, so a token that is not checked must not serve a file.
    if access_tokens.is_open(call, repository) and (token or not docs_urls.is_right_host(call)):
        return file_responses.redirect(
            docs_urls.page_url(call, place, None, _with_trailing_slash(call, path))
        )
    call.cache_terms = CacheTerms(stamp=call.hub.topics.stamp((repository, name)))
    if access_tokens.is_open(call, repository):
        call.ignores_credential = True
        viewer = call.viewer
    else:
        admitted = await _admit(call, place, token, path)
        if not isinstance(admitted, Viewer):
            return admitted
        viewer = admitted
    try:
        release, releases = await _release(call, viewer, place)
    except NotFound:
        upstream_targets.limit_caching(call)
        release, releases = await upstream_docs.find(call, place)
        if path == "docs_config.js":
            releases = await upstream_docs.documented_releases(call, place) or [release]
    if path == "docs_config.js":
        return generated.docs_config(call, place, releases, token)
    if path == "sitemap.xml" and version is None and access_tokens.is_open(call, repository):
        return await generated.sitemap(call, place, release)
    return await _file(call, viewer, place, token, release, path)


async def _admit(
    call: Call, place: DocsTarget, token: str | None, path: str
) -> Viewer | StreamResponse:
    """Return the authorized viewer, or else send the browser to a token URL or to sign in."""
    path = _with_trailing_slash(call, path)
    if token is not None:
        await auth.sync_permissions(call)  # the session may have been revoked on another node
        actor = access_tokens.token_actor(call, place, token)
        if access_tokens.may_read(call, actor, place) and docs_urls.is_right_host(call):
            call.cache_terms = access_tokens.cache_terms(call, place, token)
            return viewers.authenticated(actor)
        return file_responses.redirect(docs_urls.page_url(call, place, None, path, here=True))
    by_header = await access_tokens.header_actor(call)
    if access_tokens.may_read(call, by_header, place):
        call.cache_grant = auth.cache_grant(call, by_header, "docs", place.repository)
        return viewers.authenticated(by_header)
    if not docs_urls.is_hub(call):
        return file_responses.redirect(docs_urls.page_url(call, place, None, path, here=True))
    if call.actor.anonymous:
        back = docs_urls.page_url(call, place, None, path, here=True).removeprefix(call.hub.url)
        return file_responses.redirect(f"{call.hub.url}/login?return={quote(back)}")
    call.cache_terms = None  # the response depends on the cookie
    navigation.reject_embedding(call)
    if call.session is None or not access_tokens.may_read(call, call.actor, place):
        raise NotFound
    issued_token = access_tokens.issue_token(call, place, call.session)
    return navigation.send_to(call, docs_urls.page_url(call, place, issued_token, path))


def _with_trailing_slash(call: Call, path: str) -> str:
    """Restore the trailing slash that the router dropped."""
    slash = call.raw_path.endswith("/")
    return f"{path}/" if path and slash else path


async def _release(call: Call, viewer: Viewer, place: DocsTarget) -> tuple[Release, list[Release]]:
    """Return the requested release and all releases with documentation."""
    hosted = await visible_releases.hosted_releases(call.hub, viewer, place.repository, place.name)
    releases = hosted.with_docs
    release = releases.find(place.version)
    if release is None:
        raise NotFound
    return release, releases.all


async def _file(
    call: Call, viewer: Viewer, place: DocsTarget, token: str | None, release: Release, path: str
) -> StreamResponse:
    raw = call.raw_path
    if not path and not raw.endswith("/"):
        return file_responses.redirect(f"{raw}/")
    assert release.docs_checksum is not None
    pack = await call.hub.files.unpacked.get("docs", release.docs_checksum)
    wanted = f"{path}/index.html" if path and raw.endswith("/") else path or "index.html"
    entry = pack.entries.get(wanted)
    if entry is None and f"{path}/index.html" in pack.entries:
        return file_responses.redirect(f"{raw}/")
    if entry is None and path.endswith(".md") and f"{path[:-3]}.html" in pack.entries:
        text = await docs_markdown.read_page(call, pack, release, path[:-3])
        return file_responses.serve_markdown(
            call, place, await package_links.rewrite_markdown(call, viewer, release, text)
        )
    if entry is None:
        raise NotFound(f"{place.name} {release.version} has no page {path[:200]}.")
    return await file_responses.serve_file(call, viewer, place, pack, entry, release)
