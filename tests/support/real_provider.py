"""Runs the npm package `oidc-provider`, which follows the standard strictly, on the loopback."""

from __future__ import annotations

import fcntl
import json
import os
import shutil
import subprocess
from pathlib import Path
from urllib.parse import urljoin

from tests.hexhub.browser import Page
from tests.hexhub.hubs import Response
from tests.ports import free_port
from tests.programs import require, skip_or_fail
from tests.support.processes import Started
from tests.support.provider import CLIENT, SECRET

SCRIPT = Path(__file__).with_name("oidc_provider.mjs")
INSTALL = ["npm", "install", "--no-audit", "--no-fund", "--no-package-lock", "oidc-provider@9"]


def installed(tmp_path_factory):
    """A folder with the package, installed once for all processes of a test run."""
    require("npm")
    base = tmp_path_factory.getbasetemp()
    folder = (base.parent if "PYTEST_XDIST_WORKER" in os.environ else base) / "oidc-provider"
    folder.mkdir(exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / SCRIPT.name).exists():
            done = subprocess.run(INSTALL, cwd=folder, capture_output=True, text=True, timeout=180)
            if done.returncode != 0:
                skip_or_fail(f"npm cannot install oidc-provider: {done.stderr[-300:]}")
            shutil.copy(SCRIPT, folder)
    return folder


class RealProvider:
    """A provider that accepts any username and password, and stores its users in `folder`."""

    def __init__(self, package, folder):
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self._script = package / SCRIPT.name
        self._folder = folder
        self._process = None

    def settings(self):
        """The hub's settings for this provider."""
        return {
            "HEXHUB_OIDC_ISSUER": self.url,
            "HEXHUB_OIDC_CLIENT_ID": CLIENT,
            "HEXHUB_OIDC_CLIENT_SECRET": SECRET,
            "HEXHUB_OIDC_NAME": "Acme",
        }

    def serve(self, *callbacks):
        """Serve the hubs at these URLs, for the duration of a `with` block."""
        command = ["node", str(self._script), str(self.port), *callbacks]
        self._process = Started(command, cwd=self._folder, stdout=subprocess.PIPE, text=True)
        return self

    def __enter__(self):
        assert "ready" in self._process.stdout.readline(), "the provider ended"
        return self

    def __exit__(self, *_):
        self._process.kill()
        self._process.communicate()

    def put_into(self, name, *groups):
        """Set a user's groups."""
        (self._folder / f"groups-{name}").write_text(json.dumps(groups))

    def leaves(self, name):
        """Deprovision a user."""
        (self._folder / f"left-{name}").touch()


async def sign_in_there(session, address, name, callback):
    """Fill in the provider's forms until it sends the browser back to the hub, at `callback`."""
    method, fields = "GET", None
    for _ in range(12):
        async with session.request(method, address, data=fields, allow_redirects=False) as found:
            text = await found.text()
            if "Location" in found.headers:
                method, fields = "GET", None
                address = urljoin(address, found.headers["Location"])
                if address.startswith(callback):
                    return address
                continue
        assert found.status == 200, text
        (form,) = Page(address, Response(200, {}, text.encode())).forms()
        method, address = "POST", urljoin(address, form.action)
        fields = form.fields
        if "login" in fields:
            fields |= {"login": name, "password": "any"}
    raise AssertionError("the provider does not send the browser back")
