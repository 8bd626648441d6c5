"""A transaction above the size limit is a permanent error on every site, and is logged."""

import pytest
from structlog.testing import capture_logs

from cluster import store
from hexhub.domain.core import scim_token
from hexhub.domain.core.audit import OPERATOR
from hexhub.runtime.task_runner import Task, TaskRunner
from hexhub.schema import User
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.sites.scim.directory import USER, running_directory

PASSWORD = "correct horse battery"


@pytest.fixture
def lower_limit(monkeypatch):
    """Returns a function that makes every later write too large."""
    return lambda: monkeypatch.setattr(store, "PROPOSAL_BYTES_MAX", 20)


def assert_permanent(response, caplog):
    text = response.body.decode()
    assert response.status == 413, text
    assert "Retry-After" not in response.headers
    assert "too large for the database" in text
    assert "mostly for the table" in text
    assert "try again" not in text.lower()
    assert "transaction too large" in caplog.text


async def test_an_oversized_api_transaction_is_a_permanent_error(mara, lower_limit, caplog):
    lower_limit()
    assert_permanent(await mara.post("/api/keys", {"name": "new"}), caplog)


async def test_an_oversized_form_transaction_is_a_permanent_error(hub, lower_limit, caplog):
    await hub.user("mara", password=PASSWORD)
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    lower_limit()
    page = await browser.send("/dashboard", "/dashboard/profile", full_name="Mara")
    assert_permanent(page.answer, caplog)


@pytest.mark.extended
async def test_an_oversized_scim_transaction_is_a_permanent_error(tmp_path, lower_limit, caplog):
    async with running_directory(tmp_path) as directory:
        lower_limit()
        user = {"schemas": [USER], "userName": "lee@acme.example", "externalId": "1"}
        assert_permanent(await directory.send_request("POST", "/Users", user), caplog)


async def test_command_does_not_exit_with_the_code_for_an_outage(tmp_path, lower_limit):
    async with operated(tmp_path) as hexhub:
        await hexhub.hub.user("mara")
        lower_limit()
        output = await hexhub("user", "disable", "mara")
        assert output.code == 1
        assert "too large for the database" in output.err
        with hexhub.hub.hub.store.view() as view:
            assert not view.get(User, "mara").disabled


async def test_background_task_reports_an_error(hub, lower_limit):
    async def step():
        await hub.hub.store.transact(scim_token.replace, OPERATOR, "hash", hub.hub.now())

    runner = TaskRunner()
    lower_limit()
    with capture_logs() as logs:
        assert not await runner.run_once(Task("example", step, 1))
    assert "the transaction scim_token.replace has" in runner.statuses["example"].last_error
    assert [each["log_level"] for each in logs if each.get("task") == "example"] == ["error"]
