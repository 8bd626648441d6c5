"""The health probe distinguishes a registry file from a web filter's page."""

import pytest
from aiohttp.web import Response

from tests.hexhub.mirror.client.loopback import serving, upstream_client


@pytest.mark.parametrize(("body", "is_page"), [(b"\n<html>Blocked", True), (b"\x1f\x8b", False)])
async def test_an_html_response_fails_only_if_it_contains_a_page(tmp_path, body, is_page):
    async def respond(request):
        return Response(body=body, content_type="text/html")

    async with serving(respond) as url, upstream_client(url, tmp_path) as upstream:
        problem = await upstream.probe_access("names", None)
    assert ("web filter" in problem) if is_page else (problem == "")
