"""API responses for upstream packages."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import upstream_names
from tests.hexhub.hubs import ERLANG
from tests.hexhub.mirrors import Pair
from tests.hexhub.packages import package

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("path", ["packages/pine", "packages/pine/releases/1.0.0"])
async def test_an_upstream_package_response_is_marked_and_cached(pair: Pair, path: str) -> None:
    await pair.publish("pine", "1.0.0")
    theirs = (await pair.upstream.nobody.get(f"/api/{path}")).value
    first = await pair.get(f"/api/{path}")
    assert (first.status, first.value) == (200, theirs)
    assert first.headers["X-HexHub-Origin"] == "upstream"
    pair.between.fault = "reset"
    pair.hub.clock.ahead = timedelta(days=2)
    cached = await pair.get(f"/api/{path}")
    assert (cached.value, cached.headers["X-Cache"]) == (theirs, "STALE")


async def test_upstream_responses_support_erlang_format_and_etags(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    first = await pair.get("/api/packages/pine", accept=ERLANG)
    assert first.value["name"] == "pine"
    again = await pair.get("/api/packages/pine", accept=ERLANG, if_none_match=first.headers["ETag"])
    assert again.status == 304


async def test_a_hosted_package_is_never_requested_upstream(pair: Pair) -> None:
    await pair.mara.publish(package("mine"))
    response = await pair.get("/api/packages/mine")
    assert "X-HexHub-Origin" not in response.headers
    assert (await pair.get("/api/packages/mine/releases/9.0.0")).status == 404
    assert not [path for path in pair.between.requests if "mine" in path]


async def test_an_unlisted_name_is_not_requested_upstream(pair: Pair) -> None:
    assert (await pair.get("/api/packages/nothing_at_all")).status == 404
    assert set(pair.between.requests) == {"/names"}


async def test_an_unreachable_upstream_is_503_instead_of_404(pair: Pair) -> None:
    pair.between.fault = "503"
    assert (await pair.get("/api/packages/pine")).status == 503


async def test_an_offline_hub_returns_404_for_names_absent_from_its_cached_list(
    pair: Pair,
) -> None:
    """A publisher's client asks this way whether a name is new, and needs a 404 to go on."""
    await pair.publish("pine", "1.0.0")
    assert (await pair.get("/names")).status == 200
    pair.hub.clock.ahead = timedelta(days=9)
    pair.between.fault = "reset"
    assert (await pair.get("/api/packages/oak")).status == 503
    upstream = pair.hub.hub.mirror.upstream  # type: ignore[union-attr]
    upstream.settings = replace(upstream.settings, offline=True)
    for path in ("/api/packages/oak", "/api/repos/hexpm/packages/oak"):
        assert (await pair.get(path)).status == 404
    assert (await pair.get("/api/packages/pine")).status == 503


async def test_organization_packages_are_never_requested_upstream(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.hub.organization("acme", pair.mara)
    assert (await pair.mara.get("/api/repos/acme/packages/pine")).status == 404
    assert pair.between.total == 0


async def test_search_lists_hosted_packages_before_upstream_ones(pair: Pair) -> None:
    await pair.mara.publish(package("zz_pine"))
    await pair.publish("pine_a", "1.0.0")
    await pair.publish("pine_b", "1.0.0")
    found = await pair.get("/api/packages?search=pine")
    assert [each["name"] for each in found.value] == ["zz_pine", "pine_a", "pine_b"]
    pages = [
        [each["name"] for each in (await pair.get(f"/api/packages?search=pine&{page}")).value]
        for page in ("per_page=2", "per_page=2&page=2", "per_page=2&page=3")
    ]
    assert pages == [["zz_pine", "pine_a"], ["pine_b"], []]


async def test_search_returns_hosted_packages_during_an_outage(pair: Pair) -> None:
    await pair.mara.publish(package("pine_mine"))
    pair.between.fault = "503"
    found = await pair.get("/api/packages?search=pine")
    assert [each["name"] for each in found.value] == ["pine_mine"]


async def test_a_search_for_a_private_or_reserved_name_is_not_sent_upstream(pair: Pair) -> None:
    hub = pair.hub.hub
    await hub.store.transact(upstream_names.reserve, OPERATOR, "acme_*", hub.now())
    await pair.hub.organization("acme", pair.mara)
    await pair.mara.publish(package("vault"), repository="acme")
    request_count = pair.between.requests["/api/packages"]
    for text in ("acme_core", "vault", "my+vault+thing"):
        assert (await pair.get(f"/api/packages?search={text}")).status == 200
    assert pair.between.requests["/api/packages"] == request_count == 0


async def test_organization_names_and_private_name_fragments_are_not_sent_upstream(
    pair: Pair,
) -> None:
    await pair.hub.organization("acme", pair.mara)
    await pair.mara.publish(package("payroll_2985"), repository="acme")
    await pair.publish("pine_a", "1.0.0")
    for text in ("payroll_", "Payroll", "acme", "acme_tools", "pine+acme", "oll_2"):
        assert (await pair.get(f"/api/packages?search={text}")).status == 200
    assert pair.between.requests["/api/packages"] == 0
    found = await pair.get("/api/packages?search=pine")
    assert [each["name"] for each in found.value] == ["pine_a"]


async def test_a_fragment_that_matches_a_public_name_is_searched_upstream(pair: Pair) -> None:
    await pair.hub.organization("acme", pair.mara)
    await pair.mara.publish(package("acme_pine"), repository="acme")
    await pair.publish("pine_a", "1.0.0")
    found = await pair.get("/api/packages?search=pine")
    assert [each["name"] for each in found.value] == ["pine_a"]


async def test_the_download_endpoint_returns_an_upstream_tarball(pair: Pair) -> None:
    body = await pair.publish("pine", "1.0.0")
    response = await pair.get("/api/packages/pine/releases/1.0.0/download")
    assert (response.status, response.body) == (200, body)


async def test_an_upstream_404_names_the_missing_package_version_or_docs(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    for path, message in (
        ("pine/releases/1.0.0/docs/download", "pine 1.0.0 has no documentation."),
        ("pine/releases/9.0.0/docs/download", "pine has no version 9.0.0."),
        ("pine/releases/9.0.0/download", "pine has no version 9.0.0."),
        ("pine/releases/9.0.0", "pine has no version 9.0.0."),
        ("fir/releases/1.0.0/docs/download", "There is no package fir."),
    ):
        response = await pair.get(f"/api/packages/{path}")
        assert (response.status, response.value["message"]) == (404, message)
