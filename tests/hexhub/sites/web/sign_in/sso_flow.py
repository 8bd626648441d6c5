"""Follows the SSO redirects in a test browser."""

from __future__ import annotations


async def visit(browser, acme, address="/login/sso"):
    """Follow the button to the provider and come back."""
    page = await browser.get(address)
    assert page.status == 303, page.text
    assert page.location.startswith(f"{acme.url}/authorize?tenant=acme&")
    return await browser.get(callback_path(browser.hub, acme, page))


def callback_path(hub, acme, page):
    """Where the provider sends a browser that was sent there. The hub calls itself by its setting."""
    return acme.visit(page.location).removeprefix(hub.hub.url)
