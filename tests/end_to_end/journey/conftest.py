"""A deployment behind each proxy, and browser windows on it."""

from contextlib import ExitStack

import pytest

from tests.end_to_end.browser.conftest import PATIENCE_MS, chromium as chromium
from tests.end_to_end.journey import steps
from tests.end_to_end.journey.deployment import NEWEST_PROXIES, SYSTEM_PROXIES, deployed
from tests.end_to_end.journey.upstream import Upstream


@pytest.fixture
def upstream():
    """The public dependencies of the team's projects. A module can override this to add more."""
    registry = Upstream()
    for name in ("money", "router"):
        registry.publish(name, size=100_000)
    return registry


@pytest.fixture(params=SYSTEM_PROXIES + NEWEST_PROXIES)
def hub(request, tmp_path, upstream):
    with deployed(tmp_path, request.param, upstream) as deployment:
        yield deployment


@pytest.fixture
def window(chromium, hub):
    """Opens windows with separate cookies. A script error or a request to another host fails."""
    errors, requested = [], []
    with ExitStack() as stack:

        def open_window():
            # Chromium has no option that adds a CA. The other clients verify the certificate.
            context = chromium.new_context(base_url=hub.url, ignore_https_errors=True)
            stack.callback(context.close)
            context.set_default_timeout(PATIENCE_MS)
            page = context.new_page()
            page.on("pageerror", lambda error: errors.append(str(error)))
            page.on("request", lambda request: requested.append(request.url))
            return page

        yield open_window
    assert errors == []
    assert [url for url in requested if not url.startswith((f"{hub.url}/", "data:", "blob:"))] == []


@pytest.fixture
def admin(hub, window):
    """The window of the first administrator, who has created the organization."""
    page = window()
    steps.create_administrator(hub, page, "mara")
    steps.create_organization(page)
    return page
