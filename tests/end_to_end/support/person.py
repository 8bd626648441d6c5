"""Simulates a browser user with cookies, pages and forms over plain HTTP, without scripts."""

from __future__ import annotations

import html
import re
from http.cookies import SimpleCookie
from urllib.parse import urlencode, urlsplit

from tests.support.node import Response, RunningNode

INPUT = re.compile(r"<input\b[^>]*>")
ATTRIBUTE = re.compile(r'([\w-]+)="([^"]*)"')


class Person:
    """Opens a node's pages, and submits their forms with the entered values."""

    def __init__(self, node: RunningNode) -> None:
        self._node = node
        self._cookies: dict[str, str] = {}

    def get(self, address: str) -> Response:
        """Open a URL, and follow redirects."""
        for _ in range(5):
            parts = urlsplit(address)
            response = self._request("GET", f"{parts.path}?{parts.query}")
            if response.status != 303:
                break
            address = response.headers["location"]
        return response

    def submit(self, page: Response, action: str, **typed: str) -> Response:
        """Submit the page's form whose action is `action`, and follow redirects."""
        text = page.body.decode()
        _, found, rest = text.partition(f'action="{action}"')
        assert found, f"no form for {action}:\n{text}"
        fields = dict(_fields(rest.partition("</form>")[0])) | typed
        response = self._request("POST", action, urlencode(fields).encode())
        return self.get(response.headers["location"]) if response.status == 303 else response

    def sign_in(self, name: str, password: str) -> Response:
        return self.submit(self.get("/login"), "/login", username=name, password=password)

    def _request(self, method: str, path: str, body: bytes | None = None) -> Response:
        headers = {"accept": "text/html", "accept-encoding": "identity"}
        headers["cookie"] = "; ".join(f"{name}={value}" for name, value in self._cookies.items())
        if body is not None:
            headers["content-type"] = "application/x-www-form-urlencoded"
        response = self._node.request(method, path, body=body, headers=headers)
        for name, morsel in SimpleCookie(response.headers.get("set-cookie", "")).items():
            self._cookies[name] = morsel.value
        return response


def _fields(form: str) -> list[tuple[str, str]]:
    """Return the values of a form's inputs, without unchecked checkboxes."""
    found = []
    for tag in INPUT.findall(form):
        of = {name: html.unescape(value) for name, value in ATTRIBUTE.findall(tag)}
        ticked = of.get("type") not in ("checkbox", "radio") or " checked" in tag
        if "name" in of and ticked and " disabled" not in tag:
            found.append((of["name"], of.get("value", "on")))
    return found
