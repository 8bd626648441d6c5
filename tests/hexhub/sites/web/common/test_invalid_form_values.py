"""Crawls an administrator's pages for forms, and submits invalid values in each field."""

import html
import re

import pytest

from hexhub.domain.accounts import users
from hexhub.domain.core.audit import OPERATOR
from tests.hexhub.browser import Browser
from tests.hexhub.mirrors import mirroring
from tests.support.packages import tarball

PASSWORD = "correct horse battery"
INVALID = ("", "-1", "²", "nan", "9" * 30, "9" * 5000, "a\0b", "ü /<[\n", "9999-12-31")
PAGES = ("/admin", "/dashboard", "/orgs", "/manage", "/setup", "/projects", "/follow")
SKIPPED = re.compile(
    r"logout|/disown|/dashboard/(delete|password|sessions)|/remove$|/admin/users/\w+/"
)
VALID = {
    "name": "sample",
    "username": "tomas",
    "email": "sample@example.org",
    "package": "acorn",
    "policy": "strict",
    "repository": "acme",
    "version": "1.0.0",
    "message": "text",
    "text": "text",
    "group": "staff",
    "pattern": "acme_*",
    "who": "tomas",
    "admin": "tomas",
    "key": "ci",
    "keep": "5",
    "mebibytes": "100",
    "workflow": "release.yml",
    "sources": "acme/acorn",
    "keep_days": "30",
    "reason": "other",
}


def forms_of(page):
    """Each posted form with its defaults, including selects, text areas and the first button."""
    for form, markup in zip(page.forms(), page.text.split("<form")[1:], strict=True):
        inside = markup.partition("</form>")[0]
        selects = re.findall(
            r'<select[^>]*name="(.*?)".*?<option(?: value="|>)([^"<]*)', inside, re.S
        )
        areas = re.findall(r'<textarea[^>]*name="(.*?)"()', inside)
        buttons = re.findall(r'<button[^>]*name="(.*?)" value="(.*?)"', inside)[:1]
        if form.method == "post" and not SKIPPED.search(form.action):
            fields = dict(selects + areas + buttons) | form.fields
            filled = {name: value or VALID.get(name, "") for name, value in fields.items()}
            yield form.action or page.address, filled


async def crawl(browser):
    urls, forms = ["/admin", "/dashboard", "/orgs/acme", "/packages/acme/acorn?show=manage"], {}
    for url in urls:
        page = await browser.open(url)
        for action, fields in forms_of(page):
            forms.setdefault((action, *fields), fields)
        for link in map(html.unescape, re.findall(r'href="([^"#&]*)"', page.text)):
            if link.startswith(PAGES) and link not in urls:
                urls.append(link)
    return [(key[0], fields) for key, fields in forms.items()]


@pytest.mark.release
async def test_no_form_fails_on_an_invalid_value(tmp_path, upstream_keys):
    async with mirroring(tmp_path, upstream_keys, offline="true") as pair:
        hub, failures = pair.hub, []
        admin = await hub.user("ada", password=PASSWORD)
        await hub.user("tomas")
        await hub.hub.store.transact(users.set_admin, OPERATOR, "ada", True, hub.clock.now())
        await hub.organization("acme", admin)
        package = tarball("acorn", "1.0.0", {"a": b"x"})
        await admin.request("POST", "/api/repos/acme/publish", data=package)
        browser = Browser(hub)
        await browser.sign_in("ada", PASSWORD)
        forms = await crawl(browser)
        assert len(forms) > 30
        for action, fields in forms:
            for name in sorted(fields.keys() - {"csrf"}):
                for value in INVALID:
                    page = await browser.post(action, fields | {name: value})
                    if page.status == 500:
                        failures.append((action, name, value[:31]))
        assert not failures
        assert await crawl(browser)
        assert not hub.faults
