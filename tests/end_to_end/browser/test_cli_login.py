"""An administrator without a password logs the command line in through SSO."""

import json
import re
import subprocess
import sys

import pyotp
import pytest
from playwright.sync_api import expect

from hexhub.clock import utc_now
from tests.support import provider
from tests.support.issuer import issuing_beside
from tests.support.node import COMMAND_S, ROOT, RunningNode, run

HEXHUB = [sys.executable, "-m", "hexhub"]


@pytest.fixture
def node(tmp_path):
    with issuing_beside(provider.providing) as sso:
        sso.now = utc_now
        sso.person |= {"groups": ["ops"], "email_verified": True}
        settings = {name.upper(): value for name, value in provider.settings(sso).items()}
        running = RunningNode(tmp_path, settings)
        try:
            running.command("sso", "map", "ops", "admin")
            yield running
        finally:
            running.stop()


def enroll_and_approve(page, link):
    page.goto(link)
    page.click("a:has-text('Sign in with')")
    page.wait_for_url("**/oauth/device?**")
    expect(page.locator("input[name='scope:admin']")).to_be_disabled()
    page.click("button:has-text('Set up')")
    secret = page.locator("li code").first.inner_text().replace(" ", "")
    page.fill("input[name=code]", pyotp.TOTP(secret).now())
    page.click("button:has-text('Enable')")
    expect(page.locator("h1")).to_contain_text("is enabled")
    page.click("a:has-text('I saved these codes')")
    page.click("button[value=approve]")
    expect(page.locator("h1")).to_have_text("Device authorized")


def test_sso_administrator_logs_in_and_creates_a_key(node, chromium, tmp_path):
    environment = {"HOME": str(tmp_path / "laptop"), "HEXHUB_HUB": node.url}

    def hexhub(line, **more):
        output = run([*HEXHUB, *line.split(), "--json"], cwd=ROOT, environment=environment | more)
        assert output.code == 0, output
        return json.loads(output.stdout)

    with (
        chromium.new_context(base_url=node.url) as context,
        subprocess.Popen(
            [*HEXHUB, "login"], cwd=ROOT, env=environment, stderr=subprocess.PIPE, text=True
        ) as login,
    ):
        page = context.new_page()
        try:
            enroll_and_approve(page, login.stderr.readline().split()[1])
            assert login.wait(COMMAND_S) == 0, login.stderr.read()
        finally:
            login.kill()
        page.goto("/dashboard/keys")
        page.fill("main input[name=name]", "monitor")
        page.select_option("select[name=preset]", "custom")
        page.check("input[value='admin:read']")
        with page.expect_navigation():
            page.press("main input[name=name]", "Enter")
        key = re.search(r"\w*[0-9a-f]{32}\w*", page.locator("main").inner_text())[0]

    assert hexhub("whoami", HEXHUB_API_KEY=key)["permission"] == "admin:read"
    assert [user["password"] for user in hexhub("user list")] == [False]
    token = hexhub("sso scim-token")["token"]
    assert node.request("GET", "/scim/v2/Users", key=f"Bearer {token}").status == 200
    assert hexhub("user unlink mara")["subject"] == "1"
