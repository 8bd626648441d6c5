"""A failover, as the cluster page and the logs show it."""

import json

from playwright.sync_api import expect

from tests.end_to_end.browser.conftest import PATIENCE_MS, sign_in
from tests.support import members
from tests.support.node import PASSWORD
from tests.support.polling import until


def events(node, name):
    lines = (each for each in node.log_text().splitlines() if f'"event": "{name}"' in each)
    return list(map(json.loads, lines))


def test_the_page_and_the_logs_follow_a_failover(tmp_path, chromium):
    nodes = members.start(tmp_path, 3, LOG_LEVEL="info", LOG_FORMAT="json")
    try:
        nodes.wait_until_healthy()
        leader = nodes.leader
        name = leader.operator("GET", "/cluster")["node"]
        watcher, other = (each for each in nodes if each is not leader)
        leader.operator(
            "POST", "/users", name="ada", email="ada@example.org", admin=True, password=PASSWORD
        )
        with chromium.new_context(
            base_url=watcher.url, viewport={"width": 360, "height": 800}
        ) as context:
            context.set_default_timeout(PATIENCE_MS)
            page = context.new_page()

            def shows(selector, text):
                expect(page.locator(selector)).to_contain_text(text, timeout=PATIENCE_MS)

            sign_in(page, "ada")
            page.goto("/admin/cluster")
            page.evaluate("window.isSamePage = true")
            shows("#summary", f"{name} leads. The cluster tolerates 1 more")

            leader.kill()
            shows(f"[data-member={name}]", "unreachable")
            shows("#summary", "leads. The cluster tolerates no more")
            shows("#members", "seconds ago")
            until(lambda: events(watcher, "new leader")[-1]["previous"] == name, "the election")
            shows("[data-refresh]", f"{name} is unreachable")
            other.kill()
            shows("#summary", "no quorum")
            shows("#service", "Clients can download. Clients cannot publish")
            shows("[data-refresh]", f"--join {watcher.name}@")
            assert page.evaluate("[isSamePage, document.documentElement.scrollWidth]") == [
                True,
                360,
            ]
            until(lambda: events(watcher, "quorum lost"), "the lost quorum")
            watcher.kill()
            expect(page.locator("#outdated")).to_be_visible(timeout=PATIENCE_MS)
    finally:
        nodes.stop()
    assert name in [each["member"] for each in events(watcher, "member unreachable")]
    assert f"unreachable {name}" in [
        each["condition"] for each in events(watcher, "problem started")
    ]
    assert [
        e for e in events(watcher, "request") if "/health" in e["route"] and e["status"] == 200
    ] == []
