"""Rules apply to both mirror routes, HEAD and Range requests, and cached files."""

from __future__ import annotations

from datetime import timedelta

import pytest

from hexhub.actions.rules import rule_verdicts
from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from hexhub.errors import Unreachable
from hexhub.formats.advisories import osv
from hexhub.formats.repository import registry as wire
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.mirrors import Pair
from tests.hexhub.packages import package
from tests.hexhub.services.repositories.merged_registry import read
from tests.hexhub.services.repositories.mirror_rules import rule

pytestmark = pytest.mark.extended

ROUTE_PREFIXES = ["", "/repo"]


@pytest.mark.parametrize("base", ROUTE_PREFIXES)
@pytest.mark.parametrize("is_cached", [True, False], ids=["kept", "not kept"])
async def test_every_request_for_a_blocked_release_is_403_and_names_the_rule(
    pair: Pair, base: str, is_cached: bool
) -> None:
    await pair.publish("pine", "1.0.0")
    path = f"{base}/tarballs/pine-1.0.0.tar"
    if is_cached:
        assert (await pair.get(path)).status == 200
    await rule(pair, "deny", "pine", "< 2.0.0")
    for response in (
        await pair.get(path),
        await pair.get(path, range="bytes=0-9"),
        await pair.hub.nobody.request("HEAD", path),
        await pair.get(path, if_none_match="*"),
        await pair.get(path.replace("/tarballs", "//tarballs")),
    ):
        assert response.status == 403
        assert "deny pine < 2.0.0" in response.headers["X-Hex-Message"]
        assert response.headers["X-Hex-Message"].endswith('";level=warn')


async def test_the_merged_repository_omits_blocked_releases(pair: Pair) -> None:
    for version in ("1.0.0", "1.1.0", "2.0.0"):
        await pair.publish("pine", version)
    await rule(pair, "deny", "pine", "== 1.1.0")
    found = wire.decode_package(await read(pair, "/repo/packages/pine"))
    assert [release.version for release in found.releases] == ["1.0.0", "2.0.0"]
    versions = wire.decode_versions(await read(pair, "/repo/versions"))
    assert versions.packages[0].versions == ("1.0.0", "2.0.0")
    theirs = await pair.upstream.nobody.get("/packages/pine")
    assert (await pair.get("/packages/pine")).body == theirs.body


async def test_a_fully_blocked_package_is_403_in_the_merged_repository(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await rule(pair, "deny", "pine")
    response = await pair.get("/repo/packages/pine")
    assert response.status == 403
    assert "deny pine" in response.headers["X-Hex-Message"]
    assert wire.decode_names(await read(pair, "/repo/names")).packages == ()


async def test_a_release_is_served_after_its_cooldown(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    pair.hub.clock.ahead = timedelta(days=1)
    await rule(pair, "cooldown", value="7d")
    assert (await pair.get("/repo/packages/pine")).status == 403
    assert (await pair.get("/tarballs/pine-1.0.0.tar")).status == 403
    pair.hub.clock.ahead = timedelta(days=7, minutes=1)
    assert (await pair.get("/repo/packages/pine")).status == 200
    assert (await pair.get("/tarballs/pine-1.0.0.tar")).status == 200


async def test_a_security_retirement_blocks_a_cached_release(
    pair: Pair,
) -> None:
    await pair.publish("pine", "1.0.0")
    await rule(pair, "retired")
    assert (await pair.get("/tarballs/pine-1.0.0.tar")).status == 200
    retired = await pair.author.post(
        "/api/packages/pine/releases/1.0.0/retire", {"reason": "security", "message": "a hole"}
    )
    assert retired.status == 204
    pair.hub.clock.ahead = timedelta(minutes=5)
    assert (await pair.get("/tarballs/pine-1.0.0.tar")).status == 403


async def test_a_locally_imported_advisory_blocks_an_upstream_release(pair: Pair) -> None:
    for version in ("1.0.0", "1.1.0"):
        await pair.publish("pine", version)
    await rule(pair, "advisory", value="high")
    for path in ("/repo/packages/pine", "/tarballs/pine-1.0.0.tar", "/tarballs/pine-1.1.0.tar"):
        assert (await pair.get(path)).status == 200
    hub = pair.hub.hub
    events = [{"introduced": "0"}, {"fixed": "1.1.0"}]
    about = {
        "package": {"ecosystem": "Hex", "name": "pine"},
        "ranges": [{"type": "SEMVER", "events": events}],
    }
    entry = osv.read(advisory(affected=[about]))
    await hub.store.transact(advisories.put, OPERATOR, [entry], hub.now())
    refused = await pair.get("/tarballs/pine-1.0.0.tar")
    assert (refused.status, entry.id in refused.headers["X-Hex-Message"]) == (403, True)
    assert (await pair.get("/tarballs/pine-1.1.0.tar")).status == 200
    found = wire.decode_package(await read(pair, "/repo/packages/pine"))
    assert [release.version for release in found.releases] == ["1.1.0"]
    assert (await rule_verdicts.evaluate_release(hub, "hexpm", "pine", "1.0.0")).refused


async def test_rules_fail_closed_when_nothing_is_known_of_a_release(pair: Pair) -> None:
    await rule(pair, "cooldown", value="7d")
    pair.between.fault = "503"
    response = await pair.get("/tarballs/pine-1.0.0.tar")
    assert response.status in (403, 503)


async def test_mirror_rules_do_not_apply_to_hosted_packages(pair: Pair) -> None:
    await pair.mara.publish(package("mine"))
    await rule(pair, "deny", "*")
    assert (await pair.get("/repo/tarballs/mine-1.0.0.tar")).status == 200


async def test_removing_a_rule_unblocks_the_package(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await rule(pair, "deny", "pine")
    assert (await pair.get("/repo/packages/pine")).status == 403
    hub = pair.hub.hub
    await hub.store.transact(release_rules.remove, OPERATOR, "deny pine", hub.now())
    assert (await pair.get("/repo/packages/pine")).status == 200


async def test_tarballs_require_revalidation_while_rules_exist(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    path = "/tarballs/pine-1.0.0.tar"
    assert "max-age=600" in (await pair.get(path)).headers["Cache-Control"]
    await rule(pair, "deny", "oak")
    assert "must-revalidate" in (await pair.get(path)).headers["Cache-Control"]


async def test_a_license_rule_blocks_an_upstream_release_on_every_route(pair: Pair) -> None:
    for name, license in (("pine", "AGPL-3.0-only"), ("oak", "MIT")):
        assert (await pair.author.publish(package(name, licenses=[license]))).status == 201
    await rule(pair, "licence", value="deny AGPL-*")
    for path in (
        "/repo/packages/pine",
        "/tarballs/pine-1.0.0.tar",
        "/repo/tarballs/pine-1.0.0.tar",
    ):
        response = await pair.get(path)
        assert response.status == 403
        assert "license deny AGPL-*" in response.headers["X-Hex-Message"]
    for path in ("/repo/packages/oak", "/tarballs/oak-1.0.0.tar"):
        assert (await pair.get(path)).status == 200
    found = await rule_verdicts.evaluate_release(pair.hub.hub, "hexpm", "oak", "1.0.0")
    assert (found.refused, found.why) == (False, "its license is MIT")


async def test_license_rules_and_downloads_do_not_depend_on_the_api(pair):
    await pair.publish("pine", "1.0.0")
    for number in range(5):
        await pair.publish(f"oak{number}", "1.0.0")
    await rule(pair, "licence", value="deny AGPL-*")
    pair.between.fault, pair.between.only = "503", "/api/"
    mirror = pair.hub.hub.mirror
    for number in range(5):
        with pytest.raises(Unreachable):
            await mirror.licenses.from_api(f"oak{number}")
    assert mirror.upstream.circuits["api"].state != "closed"
    assert mirror.upstream.circuit.state == "closed"
    for path in ("/repo/packages/pine", "/tarballs/pine-1.0.0.tar"):
        assert (await pair.get(path)).status == 200


async def test_outage_is_503_unless_a_cached_tarball_has_the_license(pair):
    for name, license in (("pine", "MIT"), ("fir", "AGPL-3.0-only"), ("oak", "MIT")):
        await pair.author.publish(package(name, licenses=[license]))
        await pair.publish(name, "2.0.0")
        assert (await pair.get(f"/packages/{name}")).status == 200
    for name in ("pine", "fir"):
        assert (await pair.get(f"/tarballs/{name}-1.0.0.tar")).status == 200
    pair.between.fault = "503"
    await rule(pair, "licence", value="deny AGPL-*")
    expected = {
        "/tarballs/pine-1.0.0.tar": 200,
        "/tarballs/fir-1.0.0.tar": 403,
        "/tarballs/oak-1.0.0.tar": 503,
        "/repo/packages/pine": 200,
        "/repo/packages/fir": 503,
        "/repo/packages/oak": 503,
    }
    assert {path: (await pair.get(path)).status for path in expected} == expected
    await rule(pair, "licence", value="allow unknown")
    assert (await pair.get("/repo/packages/oak")).status == 200


async def test_package_denied_by_name_is_not_downloaded_for_its_license(pair):
    await pair.publish("pine", "1.0.0")
    await rule(pair, "licence", value="deny AGPL-*")
    await rule(pair, "deny", "pine")
    for path in ("/repo/packages/pine", "/tarballs/pine-1.0.0.tar"):
        assert (await pair.get(path)).status == 403
    assert pair.hub.hub.mirror.index.get("tarballs/pine-1.0.0.tar") is None
