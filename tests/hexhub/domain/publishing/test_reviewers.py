"""A shortage of approvers is explained before and after the upload."""

import pytest

from hexhub.domain.accounts import organizations
from hexhub.schema import Mail
from tests.hexhub.browser import Browser
from tests.hexhub.packages import package
from tests.hexhub.sites.api.approvers import require_approvals
from tests.hexhub.sites.api.ci_jobs import ci as ci, operate

PASSWORD = "a good password"
TOO_FEW = "Too few users can approve"


@pytest.mark.extended
@pytest.mark.parametrize("is_short", [True, False])
async def test_the_pages_the_upload_and_the_email_agree(hub, mara, ci, is_short):
    await mara.publish(package("core"), repository="acme")
    for name in ["tomas"] if is_short else ["tomas", "vera"]:
        await hub.user(name, password=PASSWORD)
        await operate(hub, organizations.add_member, "acme", name, "admin")
    await require_approvals(hub, 1)
    browser, job = Browser(hub), await ci.key(actor="tomas")
    await browser.sign_in("tomas", PASSWORD)
    for path in ("/orgs/acme/publishing", "/packages/acme/core?show=manage"):
        assert (TOO_FEW in (await browser.get(path)).text) == is_short

    response = await job.publish(package("core", "1.1.0"), repository="acme")

    message = response.headers["x-hex-message"]
    assert (TOO_FEW in message, "mara" in message) == (is_short, False)
    assert (TOO_FEW in (await browser.get("/staged/acme/core/1.1.0")).text) == is_short
    with hub.hub.store.view() as view:
        sent = [row for row in view.scan(Mail) if row.template == "release_staged"]
    explained = {row.username: TOO_FEW in row.values["reason"] for row in sent}
    assert explained == ({"mara": True, "tomas": True} if is_short else {"vera": False})
