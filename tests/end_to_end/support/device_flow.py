"""Accounts that authorize a client through the device flow."""

from __future__ import annotations

import re
import subprocess
import time
from dataclasses import dataclass

import pyotp

from tests.end_to_end.support.person import Person
from tests.support.node import PASSWORD, RunningNode

WAIT_S = 120.0


@dataclass(frozen=True)
class Account:
    """A signed-in user with two-factor authentication."""

    browser: Person
    secret: str

    @property
    def code(self) -> str:
        return pyotp.TOTP(self.secret).now()

    def enter_codes(self, process: subprocess.Popen[str]) -> str:
        """Answer each prompt for the second factor, and return the output.

        A code from before the client's start could expire before its last upload.
        """
        output = ""
        while character := process.stdout.read(1):
            output += character
            if output.endswith(": ") and "OTP code" in output.rpartition("\n")[2]:
                print(self.code, file=process.stdin, flush=True)
                output += "\n"
        return output

    def let_in(self, address: str) -> None:
        """Open the URL that a client prints, and approve every scope."""
        page = self.browser.get(address)
        done = self.browser.submit(page, "/oauth/device/authorize", decision="approve")
        assert b"Device authorized" in done.body, done.body


def create_account(node: RunningNode, name: str) -> Account:
    node.create_user(name)
    browser = Person(node)
    browser.sign_in(name, PASSWORD)
    page = browser.submit(browser.get("/dashboard/security"), "/dashboard/security/begin")
    (shown,) = set(re.findall(r"<code>((?:[A-Z2-7]{4} ?){8})</code>", page.body.decode()))
    secret = str(shown).replace(" ", "")
    done = browser.submit(page, "/dashboard/security/confirm", code=pyotp.TOTP(secret).now())
    assert b"is enabled" in done.body
    return Account(browser, secret)


def shown_address(process: subprocess.Popen[str]) -> str:
    """Return the URL that the client prints when it cannot open a browser."""
    assert process.stdout is not None
    deadline = time.monotonic() + WAIT_S
    seen = ""
    while time.monotonic() < deadline:
        line = process.stdout.readline()
        seen += line
        found = re.search(r"http://\S+/oauth/device\?user_code=\w+", line)
        if found:
            return found[0]
        if not line and process.poll() is not None:
            break
    raise AssertionError(f"no address was shown:\n{seen}")
