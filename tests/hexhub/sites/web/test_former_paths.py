"""The released URLs of renamed pages keep their statuses and forms."""

from hexhub.sites.web.common.former_paths import FORMER
from tests.hexhub.browser import Browser


async def test_a_former_url_serves_the_page_and_its_forms(hub):
    await hub.organization("acme", await hub.user("root", password="a good password", admin=True))
    browser = Browser(hub)
    await browser.sign_in("root", "a good password")
    for current, former in FORMER.items():
        page = await browser.get(former.format(name="acme"))
        assert page.status == 200
        assert f'href="{current.format(name="acme")}" aria-current' in " ".join(page.text.split())

    fields = (await browser.get("/admin/notice")).form("/admin/announcement").fields
    fields["level"] = "warn"
    assert (await browser.post("/admin/notice", fields | {"text": "Moving"})).status == 303
    refused = await browser.post("/admin/notice", fields | {"text": "Zoë"})
    assert (refused.status, refused.form("/admin/announcement").fields["text"]) == (422, "Zoë")
