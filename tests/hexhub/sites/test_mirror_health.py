"""The upstream's state in health checks, metrics and the setup page."""

from __future__ import annotations

import re

from hexhub.monitoring.findings.node import check_health
from tests.hexhub.hubs import TestHub
from tests.hexhub.mirrors import Pair
from tests.hexhub.packages import package


async def test_health_reports_an_upstream_outage_without_failing(pair: Pair) -> None:
    well = await pair.get("/health")
    assert well.value["parts"]["upstream"] == {
        "ok": True,
        "circuit": "closed",
        "offline": False,
        "name_clashes": 0,
    }
    pair.between.fault = "503"
    for number in range(6):
        await pair.get(f"/packages/p{number}")
    response = await pair.get("/health")
    assert (response.status, response.value["status"]) == (200, "ok")
    assert response.value["parts"]["upstream"]["circuit"] == "open"
    assert (await pair.get("/health/ready")).status == 200


async def test_an_unchecked_name_is_not_reported_as_an_upstream_name(pair: Pair) -> None:
    pair.between.fault = "503"
    await pair.hub.organization("acme", pair.mara)
    assert (await pair.mara.publish(package("core"), repository="acme")).status == 201
    findings = check_health({"status": 200, "body": (await pair.get("/health")).value})
    (message,) = [each.message for each in findings if each.cause == "names"]
    assert message.endswith("exist upstream or are not checked yet: 1")


async def test_metrics_count_responses_requests_and_refusals(pair: Pair) -> None:
    await pair.publish("pine", "1.0.0")
    await pair.get("/packages/pine")
    await pair.get("/packages/pine")
    await pair.get("/docs/pine-1.0.0.tar.gz")
    text = (await pair.get("/metrics")).body.decode()
    for line in (
        'hexhub_mirror_answers_total{state="hit"} 1.0',
        'hexhub_mirror_answers_total{state="miss"} 1.0',
        'hexhub_mirror_upstream_requests_total{result="ok"} 2.0',
        'hexhub_mirror_upstream_requests_total{result="missing"} 1.0',
        'hexhub_mirror_circuit{state="closed"} 1.0',
    ):
        assert line in text.splitlines()


async def test_the_setup_page_has_mirror_and_full_setup_commands(pair: Pair) -> None:
    url = pair.hub.hub.url
    page = (await pair.get("/setup", accept="text/html")).body.decode()
    page = re.sub("<[^>]+>", "", page)
    assert f"export HEX_CDN={url} HEX_BUILDS_URL={url}\nmix hex.config mirror_url {url}" in page
    assert f"curl -fsSO {url}/hexhub-setup" in page


async def test_health_setup_and_metrics_omit_a_disabled_upstream(hub: TestHub) -> None:
    health = await hub.nobody.get("/health")
    assert "upstream" not in health.value["parts"]
    assert b"mirror_url http" not in (await hub.nobody.get("/setup", accept="text/html")).body
    assert "hexhub_mirror" not in (await hub.nobody.get("/metrics")).body.decode()
