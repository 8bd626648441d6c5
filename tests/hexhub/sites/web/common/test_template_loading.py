"""The first page of a node does not compile templates on the event loop."""

import threading

import pytest

from hexhub.sites.web.common import pages
from tests.hexhub.browser import Browser


@pytest.mark.extended
@pytest.mark.parametrize(
    ("path", "template"), [("/login", "sign_in/login.html"), ("/packages", "browse/packages.html")]
)
async def test_a_page_and_its_layout_are_compiled_in_a_thread(hub, monkeypatch, path, template):
    environment, threads = pages.templates(), {}
    compile_template = environment.compile

    def record(source, name, *arguments):
        threads[name] = threading.current_thread()
        return compile_template(source, name, *arguments)

    monkeypatch.setattr(environment, "compile", record)
    environment.cache.clear()
    monkeypatch.setattr(pages, "_compiled_folders", set())
    assert (await Browser(hub).get(path)).status == 200
    assert {"common/layout.html", template} <= threads.keys()
    assert threading.current_thread() not in threads.values()
