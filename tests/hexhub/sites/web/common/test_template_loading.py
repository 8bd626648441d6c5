"""The first page of a node does not compile the shared templates on the event loop."""

import threading

from hexhub.sites.web.common import pages
from tests.hexhub.browser import Browser


async def test_the_layout_is_compiled_in_a_thread(hub, monkeypatch):
    environment, threads = pages.templates(), {}
    compile_template = environment.compile

    def record(source, name, *arguments):
        threads[name] = threading.current_thread()
        return compile_template(source, name, *arguments)

    monkeypatch.setattr(environment, "compile", record)
    environment.cache.clear()
    pages._compile_shared_templates.cache_clear()
    assert (await Browser(hub).get("/login")).status == 200
    assert threads["common/layout.html"] is not threads["sign_in/login.html"]
