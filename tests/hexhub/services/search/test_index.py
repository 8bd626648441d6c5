"""Matching and ranking in the documentation index."""

from contextlib import closing

import pytest
from hypothesis import example, given, strategies as st

from hexhub.services.search.fulltext import matching
from hexhub.services.search.fulltext.entries import analyze
from hexhub.services.search.fulltext.index import Index
from hexhub.services.search.sources import Item

ENTRIES = {
    "Json.Encode": "encode encode",
    "Json.encode/2": "encode a value",
    "Examples - Json.encode!/2": "encode",
    "Json.encode!/2": "Raises on errors. " * 20,
    "Conn.put_cookie/4": "Puts a response cookie.",
    "Query.from/2": "Creates a response.",
    "Shop.Changeset": "Tracks changes.",
    "Shop.Changeset.validate_length/3": "Checks the size in a changeset. Returns the changeset.",
    "Shop.PaymentGateway": "Charges cards.",
    "Shop.S3Client": "Uploads files.",
    "Shop.transaction/1": "Commits. " * 50 + "See the :on_conflict option in a café.",
    "Retries - Jobs": "A job that fails runs again.",
    "Shop.delete_order/1": "Cannot be undone.",
    "Shop.order/1": "Returns an order.",
    "Shop.GoogleOAuthClient": "Signs in.",
    "Kernel.|>/2": "Pipes.",
    "Kernel.../2": "Ranges.",
    "Kernel.==/2": "Compares.",
    "Kernel.===/2": "Compares strictly.",
    "Shop.schema/2": "Defines fields.",
    "Reflection - Shop": "Call __schema__(:fields).",
}
CORE = ("acme", "core")


def put(index, name, entries):
    items = [Item("function", "a.html", title, text) for title, text in entries.items()]
    index.put(name, "1.0.0", "00", analyze(name[1], items))


@pytest.fixture
def index(tmp_path):
    with closing(Index(tmp_path / "index")) as index:
        put(index, CORE, ENTRIES)
        yield index


@pytest.fixture
def search(index):
    return lambda text, offset=0: [hit.title for hit in index.find(text, [CORE], 10, offset).hits]


@pytest.mark.parametrize(
    ("query", "first"),
    [
        ("encode!", "Json.encode!/2"),
        ("Json.encode!/2", "Json.encode!/2"),
        ("encode", "Json.encode/2"),
        ("from", "Query.from/2"),
        ("How do I set a cookie?", "Conn.put_cookie/4"),
        ("changeset", "Shop.Changeset"),
        ("change set", "Shop.Changeset"),
        ("validate length", "Shop.Changeset.validate_length/3"),
        ("Validate-Length", "Shop.Changeset.validate_length/3"),
        ("validate_lenght", "Shop.Changeset.validate_length/3"),
        ("gateway", "Shop.PaymentGateway"),
        ("paymentgateway", "Shop.PaymentGateway"),
        ("core gateway", "Shop.PaymentGateway"),
        ("unheard gateway", "Shop.PaymentGateway"),
        ("s3", "Shop.S3Client"),
        ("oauth", "Shop.GoogleOAuthClient"),
        ("|>", "Kernel.|>/2"),
        ("..", "Kernel.../2"),
        ("==/2", "Kernel.==/2"),
        ("Kernel.===", "Kernel.===/2"),
        ("__schema__", "Reflection - Shop"),
        ("cafe", "Shop.transaction/1"),
        ("retrying failed jobs", "Retries - Jobs"),
        ("remove an order", "Shop.delete_order/1"),
    ],
)
def test_best_match_is_first(search, query, first):
    assert search(query)[0] == first


def test_paging_does_not_broaden_the_query(search):
    assert search("the response cookie") == ["Conn.put_cookie/4"]
    assert search("the response cookie", offset=1) == []


@pytest.mark.parametrize("name", ["transaction", "validate_length", "PaymentGateway", "Retries"])
def test_every_prefix_of_a_name_finds_it_without_a_correction(index, name):
    for length in range(1, len(name) + 1):
        found = index.find(name[:length], [CORE], 20)
        assert any(name in hit.title for hit in found.hits), name[:length]
        assert found.corrected is None


def test_an_unknown_function_does_not_match_a_part_of_its_name(search):
    assert search("validate_zebra") == []


def test_a_corrected_typo_is_reported(index):
    found = index.find("trasnaction", [CORE], 1)
    assert (found.corrected, found.hits[0].title) == ("transaction", "Shop.transaction/1")


def test_the_excerpt_marks_a_late_match(index):
    (hit,) = index.find("conflicts", [CORE], 10).hits
    assert hit.excerpt[0].startswith("…Commits.")
    assert hit.excerpt[1:] == ("on_conflict", " option in a café.")


def test_packages_outside_the_search_do_not_affect_the_order(index, search):
    before = search("cards files")
    for word in ("cards", "files"):
        put(index, ("other", "hidden"), {f"f{n}": word for n in range(50)})
        assert search("cards files") == before


def test_a_word_with_too_many_entries_hides_no_match(index, search, monkeypatch):
    monkeypatch.setattr(matching, "ENOUGH_ENTRIES", 5)
    put(index, CORE, {f"common {n}": "" for n in range(20)} | {"last": "common rare"})
    assert search("common_rare") == ["last"]


def test_pages_from_different_nodes_list_each_entry_once(index, tmp_path):
    names = [("hexpm", "elm"), ("hexpm", "oak")]
    with closing(Index(tmp_path / "other")) as other:
        for node, order in ((index, names), (other, names[::-1])):
            for name in order:
                put(node, name, {f"f{n}": "same" for n in range(70)})
        pages = [(index, other)[n % 2].find("same", names, 20, 20 * n) for n in range(7)]
    assert len({hit for page in pages for hit in page.hits}) == 140


def test_any_text_can_be_indexed_and_searched(index):
    @given(st.text(max_size=30))
    @example('"a" NEAR(b*) \0 - ^c:')
    def check(text):
        put(index, CORE, {text: f"{text} marker"})
        assert index.find(f"marker \udcff {text}", [CORE], 1).hits

    check()
