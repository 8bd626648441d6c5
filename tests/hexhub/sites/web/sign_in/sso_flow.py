"""Follows the SSO redirects in a test browser."""

from __future__ import annotations


async def visit(browser, acme, address="/login/sso"):
    """Sign in through the provider, starting from the SSO button."""
    page = await browser.get(address)
    assert page.status == 303, page.text
    assert page.location.startswith(f"{acme.url}/authorize?tenant=acme&")
    return await browser.get(callback_path(browser.hub, acme, page))


def callback_path(hub, acme, page):
    """Return the provider's redirect for a browser. It names the hub by its configured URL."""
    return acme.visit(page.location).removeprefix(hub.hub.url)
