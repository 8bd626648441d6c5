"""Word splitting, stemming and the matching of package names."""

import pytest

from hexhub.services.search.names import NameQuery
from hexhub.services.search.text import split_words, stem


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("Acme.PaymentGateway", "acme payment gateway"),
        ("S3Client.put_file!", "s3 client put file"),
        ("CSRFProtection", "csrf protection"),
        ("HTTP-cache URLs", "http cache urls"),
        ("__using__ Café", "using cafe"),
    ],
)
def test_names_are_split_into_words(name, words):
    assert split_words(name) == words.split()


@pytest.mark.parametrize(
    "forms",
    [
        "retry retries retried retrying",
        "validate validates validating validation valid",
        "configure configured configuration",
        "deploy deploys deployed deploying deployment",
        "run runs running",
        "cookie cookies",
        "cache caches cached caching",
        "size sizes",
        "alias aliases",
        "status statuses",
        "embed embeds embedded",
        "cancel canceled cancelled cancelling",
        "migrate migrations",
        "create creating creation",
        "parse parses parsing",
    ],
)
def test_the_forms_of_a_word_have_one_stem(forms):
    assert len(set(map(stem, forms.split()))) == 1


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("s3", ["acme_s3"]),
        ("ui", ["acme_ui"]),
        ("uil", ["builder"]),
        ("acme u", ["acme_ui"]),
        *((each, ["http_cache"]) for each in ("http-cache", "cache http", "HttpCache", "p_c")),
        ("--", []),
    ],
)
def test_package_names_match_by_their_words(text, found):
    names = ("acme_s3", "acme_ui", "builder", "http_cache")
    assert list(filter(NameQuery(text).matches, names)) == found
