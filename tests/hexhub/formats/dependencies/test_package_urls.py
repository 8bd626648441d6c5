"""Package URLs denote the same repository when they are written and read."""

import random
from urllib.parse import quote

import pytest

from hexhub.formats.dependencies import package_urls
from hexhub.formats.network import outbound_url

HUB = "https://hub.example"
UPSTREAMS = [
    ("oban", "https://repo.oban.example/Pro"),
    ("globex", "https://repo.hex.pm/repos/globex"),
]


def resolve(purl, upstreams=UPSTREAMS):
    found = package_urls.parse(purl)
    if found.location is None:
        return [found.repository], found.name
    return package_urls.repositories_at(found.location, upstreams, HUB), found.name


@pytest.mark.parametrize(
    ("url", "repository"),
    [
        ("https://repo.oban.example/Pro", "oban"),
        ("https://repo.oban.example/Pro/", "oban"),
        ("https%3A%2F%2Frepo.oban.example%2FPro", "oban"),
        ("HTTPS://Repo.Oban.Example:443/Pro#lib", "oban"),
        ("repo.oban.example/Pro&checksum=sha256:00", "oban"),
        ("https://user:secret@repo.oban.example/Pro", "oban"),
        (f"{HUB}/upstreams/oban", "oban"),
        (f"{HUB}/upstreams/later/", "later"),
        (f"{HUB}/repo/repos/oban", "oban"),
        ("https://repo.hex.pm/repos/globex", "globex"),
        ("https://repo.hex.pm", "hexpm"),
        (HUB, "hexpm"),
        (f"{HUB}/repo", "hexpm"),
        ("https://repo.oban.example", "hexpm"),
        ("https://other.example/upstreams/oban", "hexpm"),
        ("https://[", "hexpm"),
        ("", "hexpm"),
    ],
)
def test_repository_url_selects_the_repository(url, repository):
    assert resolve(f"pkg:hex/oban_pro@1.0.0?repository_url={url}") == ([repository], "oban_pro")


@pytest.mark.parametrize("rest", ["", f"?repository_url={HUB}", "?repository_url=repo.hex.pm"])
@pytest.mark.parametrize("repository", ["oban", "acme"])
def test_namespace_keeps_its_meaning(repository, rest):
    assert resolve(f"pkg:hex/{repository}/acorn{rest}") == ([repository], "acorn")


def test_hexpm_organization_is_a_namespace():
    assert package_urls.build_for_upstream(UPSTREAMS[1], "a", "1.0.0") == "pkg:hex/globex/a@1.0.0"


@pytest.mark.parametrize("seed", range(5))
def test_package_urls_round_trip(seed):
    draw = random.Random(seed)

    def word(alphabet):
        return draw.choice("abc") + "".join(draw.choices(alphabet, k=draw.randrange(6)))

    for _ in range(100):
        upstreams = []
        for number in range(3):
            name = f"{word('xyz_-')}{number}"
            host = draw.choice(("vendor.example", "vendor.example:8443", "[::1]", "a.example:443"))
            path = draw.choice((f"repos/{name}", f"{word('aZ9._~+@=,-')}/{number}"))
            url = draw.choice(
                (
                    f"{draw.choice(('http', 'https'))}://{host}/{path}",
                    f"https://repo.hex.pm/repos/{name}",
                )
            )
            upstreams.append((name, outbound_url.parse(url).url))
        name, version = word("az09_"), draw.choice(("", "1.0.0", "2.0.0-rc.1+b.5"))
        for repository, url in upstreams:
            expected = ([repository], name)
            purl = package_urls.build_for_upstream((repository, url), name, version)
            assert resolve(purl, upstreams) == expected, purl
            encoded = f"pkg:hex/{name}?repository_url={quote(url + '/', safe='')}"
            assert resolve(encoded, upstreams) == expected, encoded
        for repository in ("hexpm", word("az09_")):
            purl = package_urls.build(repository, name, version, url=draw.choice((None, HUB)))
            assert resolve(purl, upstreams) == ([repository], name), purl
