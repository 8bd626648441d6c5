"""Audit log filters, readable values and exports."""

import csv
import io
import json
from datetime import UTC, datetime

import pytest

from hexhub.domain.core import audit
from hexhub.schema import AuditRecord
from hexhub.sites.web.common import audit_log, audit_values
from tests.hexhub.browser import Browser

PASSWORD = "a good password"
ORG = "/orgs/acme?show=audit"


@pytest.fixture
async def browser(hub, monkeypatch):
    monkeypatch.setattr(audit_log, "BATCH", 2)
    await hub.organization("acme", await hub.user("mara", password=PASSWORD, admin=True))

    def fill(tx):
        for day, name in enumerate(("first", "=1+1", 'ä,"b"', "foreign", "last"), 1):
            at = datetime(2020, 1, day, 23, 59, 59, tzinfo=UTC)
            owner = "other" if name == "foreign" else "acme"
            audit.record(tx, audit.OPERATOR, "key.limit", {"name": name}, at, organization=owner)

    await hub.hub.store.transact(fill)
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


async def test_filters_and_scopes_select_the_same_records_on_page_and_export(browser):
    for url, expected in (
        (f"{ORG}&since=2020-01-02&until=2020-01-04", ['ä,"b"', "=1+1"]),
        ("/admin/audit?since=2020-01-04&until=2020-01-05", ["last", "foreign"]),
        (f"{ORG}&action=key.*&actor=Operator&q=FIRST", ["first"]),
        (f"{ORG}&action=key.limit&actor=mara", []),
        ("/dashboard/audit?action=key.limit", []),
    ):
        lines = (await browser.get(f"{url}&export=jsonl")).text.splitlines()
        assert [json.loads(line)["target"] for line in lines] == expected
        assert (await browser.get(url)).text.count("<code>key.limit") == len(expected)


async def test_csv_keeps_user_text_as_text(browser):
    text = (await browser.get(f"{ORG}&until=2020-01-03&export=csv")).text
    targets = [row["target"] for row in csv.DictReader(io.StringIO(text))]
    assert targets == ['ä,"b"', "'=1+1", "first"]


async def test_invalid_filters_and_limits_are_reported(browser, monkeypatch):
    for query in ("since=2020-02-30", "since=2020-01-02&until=2020-01-01", "action=unknown"):
        assert 'aria-invalid="true"' in (await browser.get(f"{ORG}&{query}")).text
        assert (await browser.get(f"{ORG}&{query}&export=csv")).status == 400
    whole = (await browser.get(f"{ORG}&export=csv")).text
    monkeypatch.setattr(audit_log, "EXPORT_CHUNK_SIZE", 100)
    streamed = await browser.get(f"{ORG}&export=csv")
    assert (streamed.text, streamed.answer.headers["Transfer-Encoding"]) == (whole, "chunked")
    monkeypatch.setattr(audit_log, "SCANNED_MAX", 1)
    assert "continue the search" in (await browser.get(f"{ORG}&q=first")).text


async def test_export_requires_access(hub, browser):
    await hub.user("tomas", password=PASSWORD)
    outsider = Browser(hub)
    await outsider.sign_in("tomas", PASSWORD)
    for url in (f"{ORG}&export=csv", "/admin/audit?export=csv"):
        assert (await outsider.get(url)).status == 404
        assert (await browser.get(url)).status == 200


@pytest.mark.parametrize(
    ("params", "target", "details"),
    [
        (
            {"rule": "cooldown *", "value": "604800"},
            "cooldown *",
            "repository: acme; minimum age: 7 days",
        ),
        ({"bytes": 10 << 30, "packages": None}, "acme", "storage: 10 GiB"),
        ({"package": "core", "approvals": 0}, "acme/core", "approvals: 0"),
    ],
)
def test_audit_targets_and_details_are_formatted_for_display(params, target, details):
    record = AuditRecord(moment="", by="", n="", action="", params={"repository": "acme", **params})
    assert (audit_values.target(record), audit_values.details(record)) == (target, details)
