"""The filter form of the package search writes the search syntax."""

from __future__ import annotations

from urllib.parse import parse_qs, urlencode, urlsplit

import pytest

from hexhub.services.search.query import Query, with_filters
from tests.hexhub.browser import Browser
from tests.support.packages import tarball


@pytest.mark.parametrize(
    ("text", "changes", "expected"),
    [
        ("json", {"license": "MIT", "owner": " "}, "json license:MIT"),
        ("license:MIT json extra:a,b", {"license": ""}, "json extra:a,b"),
        ("owner:a owner:b", {"depends": "acme:core"}, "owner:b depends:acme:core"),
        ("", {"description": 'a" owner:"b'}, 'description:"a owner: b"'),
        ('other:"open', {"name": "a*"}, 'name:a* other:"open'),
    ],
)
def test_filters_are_written_in_the_search_syntax(text, changes, expected):
    assert with_filters(text, changes) == expected
    for name, value in changes.items():
        assert (getattr(Query.parse(expected), name) is None) == (not value.strip())


async def test_the_form_shows_the_active_filters_and_redirects_to_a_search(hub, mara):
    await hub.organization("acme", mara)
    for name, licenses in (("oak", ["MIT"]), ("oak_leaf", ["Apache-2.0"])):
        await mara.publish(tarball(name, "1.0.0", {"a": b"a"}, licenses=licenses))
    browser = Browser(hub)
    page = await browser.get("/packages?search=oak+license:Apache&sort=name")
    (form,) = (each for each in page.forms() if "license" in each.fields)
    assert form.fields["license"] == "Apache"
    assert "<option>acme" not in page.text.replace("<option >", "<option>")
    address = f"/packages?{urlencode(form.fields | {'license': 'MIT', 'build_tool': 'rebar3'})}"
    assert parse_qs(urlsplit((await browser.get(address)).location).query) == {
        "search": ["oak license:MIT build_tool:rebar3"],
        "sort": ["name"],
    }
    page = await browser.open(address)
    assert 'href="/packages/oak"' in page.text
    assert "oak_leaf" not in page.text
    assert (await browser.get("/packages?search=name:oak&name=")).location == "/packages"
