"""The hub searches the manual at /help."""

from __future__ import annotations

import asyncio
import re
import threading
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import pytest
import yaml

from hexhub.config.settings import declared
from hexhub.errors import Unavailable
from hexhub.services.search.sources import Item
from hexhub.sites.web.guides import manual, manual_search
from hexhub.sites.web.guides.manual_search import vocabulary
from hexhub.sites.web.guides.manual_search.index import Index, split_words
from hexhub.sites.web.guides.manual_search.query import SYNONYM_WORDS_MAX, WORDS_MAX
from hexhub.sites.web.guides.manual_search.ranking import RESULTS_MAX, Searcher
from tests.hexhub.browser import Browser

QUESTIONS = Path(__file__).with_name("manual_search_questions.yaml")
MISSED_SHARE_MAX = 0.1

SEARCH_TERMS = (
    *("SSO", "Helm", "Kubernetes", "high availability", "rate limit", "reverse proxy", "GitOps"),
    *("upgrade", "RBAC", "disaster recovery", "troubleshooting", "quick start", "retention"),
    *("secret scanning", "SBOM", "trusted publishing", "audit log", "air gap", "MCP"),
    "CLI reference",
)


@pytest.mark.extended
@pytest.mark.parametrize("term", SEARCH_TERMS)
async def test_search_finds_a_heading(term):
    hits = await manual_search.search(term)
    assert any(term.lower() in hit.title.lower() for hit in hits[:3])


@pytest.mark.parametrize("topic", ["sso", "retention", "operations/backup"])
async def test_search_lists_the_topic_page_first(topic):
    hits = await manual_search.search(topic.rpartition("/")[2])
    assert hits[0].ref == f"/help/manual/{topic}"


async def test_search_links_to_sections_and_escapes_the_query(hub):
    browser = Browser(hub)
    response = await browser.get("/help?q=disaster+recovery")
    assert (
        'href="/help/manual/operations/backup#disaster-recovery-restore-a-backup-on-a-new-server"'
        in response.text
    )
    assert 'name="q" value="disaster recovery"' in response.text
    assert 'name="search" value=""' in response.text
    assert "No results" in (await browser.get("/help?q=zzzzqq")).text
    for query in ('"><blink>', "NEAR( * OR", "a " * 500):
        response = await browser.get(f"/help?q={quote(query)}")
        assert response.status == 200
        assert "<blink>" not in response.text


def page_of(hit):
    return hit.ref.removeprefix("/help/manual/").partition("#")[0]


async def top_pages(query):
    return [page_of(hit) for hit in (await manual_search.search(query))[:3]]


@pytest.mark.extended
async def test_questions_find_their_page_among_the_first_three():
    questions = yaml.safe_load(QUESTIONS.read_text())
    assert {page for pages in questions.values() for page in pages} <= await page_names()
    missed = {
        question: found
        for question, pages in questions.items()
        if not set(found := await top_pages(question)) & set(pages)
    }
    assert len(missed) <= len(questions) * MISSED_SHARE_MAX, missed


@pytest.mark.extended
@pytest.mark.parametrize(
    ("question", "section"),
    [
        ("mix hex.docs does not find my private package", "hosted-docs#private-packages"),
        ("deploy on fly.io with private deps", "clients#deploy-to-flyio"),
        ("circleci config", "clients#circleci"),
        ("which apps still use the old version of our library", "vulnerability-gate#find"),
        ("can I work offline when the hub is down", "clients#work-offline"),
        ("publish my open source library to hex.pm after the setup", "publishing#publish-an-open"),
        ("where is my api key stored on my laptop", "clients#where-your-api-key"),
        ("uninstall hexhub and take our packages with us", "operations/package-export"),
    ],
)
async def test_common_questions_find_their_section_among_the_first_three(question, section):
    links = [hit.ref for hit in (await manual_search.search(question))[:3]]
    assert any(link.startswith(f"/help/manual/{section}") for link in links), links


ERROR_TABLES = {
    "developers": ["mix deps.get fails with {}", "{} after changing mix.exs and mix.lock"],
    "publishing": ["mix deps.get fails with {}", "{} after changing mix.exs and mix.lock"],
    "gleam": ["git clone in CI prints {}"],
    "operations/cluster": ["hexhub serve: {}", "docker compose log says {}"],
    "operations/remote-administration": ["hexhub apply hub.yaml prints {}"],
    "operations/storage": ["hexhub org delete: {}"],
}
ERROR_TABLE = re.compile(r"^\| (?:mix prints|Error|Message[^|]*) \|.*\n((?:\|.*\n)+)", re.M)


@pytest.mark.extended
@pytest.mark.parametrize("page", ERROR_TABLES)
async def test_error_messages_are_found_beside_a_frequent_command_or_file_name(page):
    rows = "".join(ERROR_TABLE.findall((manual.DIRECTORY / f"{page}.md").read_text()))
    messages = re.findall(r"^\| `([^` ]+ [^`]+)`", rows, re.M)
    assert messages
    pages = await manual.run(manual.pages)
    texts = {section.ref: section.text for each in pages.values() for section in each.sections}
    missed = []
    for message in messages:
        for template in ERROR_TABLES[page]:
            query = template.format(message.replace("acme", "globex").replace("my_package", "oak"))
            if not any(
                message in texts[hit.ref] for hit in (await manual_search.search(query))[:3]
            ):
                missed.append(query)
    assert missed == []


@pytest.mark.parametrize(
    ("query", "section"),
    [
        ("mix.lock checksum mismatch", "developers#errors-when-fetching"),
        ("mix hex.repo add fingerprint mismatch", "developers#errors-when-fetching"),
        ("mix hex.publish in github actions not authorized", "publishing#errors-when-publishing"),
        ("mix deps.get solving failed", "clients#repo-or-organization"),
    ],
)
async def test_part_of_an_error_message_finds_its_section(query, section):
    links = [hit.ref for hit in (await manual_search.search(query))[:3]]
    assert f"/help/manual/{section}" in links


async def page_names():
    pages = await manual.run(manual.pages)
    return {name for name in pages if not name.startswith(manual_search.UNLISTED)}


async def test_vocabulary_names_only_existing_pages():
    content = vocabulary.load()
    parts = manual_search.split_pages(await manual.run(manual.pages), content.topics)
    assert content.topics.keys() - parts.keys() == set()
    assert content.page_weights.keys() - parts.keys() == {"reference"}


def test_vocabulary_has_only_terms_that_can_match():
    content = vocabulary.load()
    for targets, terms in content.synonyms:
        assert all(map(split_words, targets)), targets
        assert all(0 < len(split_words(term)) <= SYNONYM_WORDS_MAX for term in terms), terms
    for page, topics in content.topics.items():
        assert all(set(split_words(topic)) - content.stop_words for topic in topics), page


@pytest.mark.parametrize(
    ("query", "page"),
    [
        ("rotating signing keys", "operations/signing-key-rotation"),
        ("MFA", "accounts"),
        ("Azure AD", "sso"),
        ("kuberentes", "operations/kubernetes"),
        ("kubern", "operations/kubernetes"),
        ("argocd", "operations/kubernetes"),
        ("rétention", "retention"),
    ],
)
async def test_word_forms_synonyms_and_misspellings_match(query, page):
    assert page in await top_pages(query)


async def test_an_error_is_found_at_the_end_of_long_output(hub):
    progress = "".join(f"* Getting library{number} 1.{number}.0\n" for number in range(60))
    error = (
        "fatal: could not read Username for 'https://hub.example.org': terminal prompts disabled"
    )
    response = await Browser(hub).get(f"/help?q={quote(progress + error)}")
    results = response.text.partition("Search results")[2]
    assert "/help/manual/gleam#troubleshooting" in re.findall('href="([^"]+)"', results)[:3]


async def test_package_names_and_urls_in_client_output_do_not_select_a_page():
    output = (
        "Resolving Hex dependencies...\nUnchanged:\n  opentelemetry 1.4.0\n  prometheus 4.1.0\n"
        "* Getting opentelemetry (Hex package)\n  Request failed (403)\n** (Mix) Package fetch "
        "failed and no cached copy available (https://grafana.example.org/tarballs/a-1.0.0.tar)"
    )
    pages = [page_of(hit) for hit in await manual_search.search(output)]
    assert pages[0] == "developers"
    assert {"monitoring/README", "reference/monitoring"}.isdisjoint(pages)


def test_release_notes_rank_below_a_page_with_the_same_text():
    def page(name, heading):
        return [Item(name, name, name, "Intro."), Item(name, f"{name}#a", heading, "Set a quota.")]

    pages = {"upgrade": page("upgrade", "Upgrade to 0.4.0"), "disk": page("disk", "Limit a b c d")}
    pages |= {name: [Item(name, name, name, "Other text.")] for name in "xyz"}
    hits = Searcher(pages, vocabulary.load(), {}, {}).search("quota")
    assert [hit.ref for hit in hits] == ["disk#a", "upgrade#a"]


@pytest.mark.parametrize(
    ("page", "heading", "query", "is_last"),
    [
        ("reference/upgrade-notes", "Upgrade to 0.4.0", "quota", True),
        ("reference/upgrade-notes", "Align settings", "quota", True),
        ("reference/upgrade-notes", "Upgrade to 0.3.0", "quota", True),
        ("reference/upgrade-notes", "Upgrade to 0.4.0", "quota 0.4.0", False),
        ("reference/upgrade-notes", "Upgrade to 0.5.0", "quota", False),
        ("reference/upgrade-notes", "Dry run", "quota", False),
    ],
)
def test_old_upgrade_steps_rank_last(page, heading, query, is_last):
    """The page matches better than the guide, so only its kind can put it last."""
    notes = ["Upgrade to 0.5.0", "Upgrade to 0.4.0", "Align settings", "Upgrade to 0.3.0"]
    titles = [*notes, "Dry run"] if heading in [*notes, "Dry run"] else [heading]
    pages = {name: [Item(name, name, name, "Other text.")] for name in [page, *"abcdefgh"]}
    pages[page] += [
        Item(page, page, title, "Quota, quota." if title == heading else "Other text.")
        for title in titles
    ]
    pages["disk"] = [Item("disk", "disk", "Disk", "Set a quota to limit the size of one team.")]
    words = replace(vocabulary.load(), topics={page: ["quota"], "disk": ["team quota"]})
    hits = Searcher(pages, replace(words, page_weights={}), {}, {}).search(query)
    assert [hit.ref for hit in hits] == (["disk", page] if is_last else [page, "disk"])


async def test_contributor_pages_and_archived_notes_are_neither_listed_nor_found():
    contents = "".join((await manual.page(manual.INDEX_PAGE)).parts)
    assert not any(each in contents for each in manual_search.UNLISTED)
    for query in ("tarball checksum", "benchmarks", "upgrade 0.3.0"):
        pages = [page_of(hit) for hit in await manual_search.search(query)]
        assert pages
        assert not any(page.startswith(manual_search.UNLISTED) for page in pages)


async def test_retiring_a_release_finds_its_section_first():
    hit, *_ = await manual_search.search("retire a release")
    assert hit.ref == "/help/manual/publishing#retire-or-deprecate-a-release"


async def test_the_size_of_the_complete_mirror_is_found():
    hit, *_ = await manual_search.search("complete mirror size")
    page = await manual.page("complete-mirror")
    (section,) = [each for each in page.sections if each.ref == hit.ref]
    assert re.search(r"\d+ GB", section.text)


async def test_a_release_finds_the_upgrade_guide_and_then_its_notes():
    guide, notes, *_ = await manual_search.search("upgrade 0.12.0")
    assert page_of(guide) == "operations/upgrade"
    assert notes.ref == "/help/manual/reference/upgrade-notes#upgrade-to-0120"


async def test_each_page_is_listed_once_and_task_pages_precede_the_reference():
    pages = [page_of(hit) for hit in await manual_search.search("drain a node")]
    assert len(pages) == len(set(pages))
    assert pages[0] == "operations/cluster"


@pytest.mark.parametrize(
    ("query", "target"),
    [
        ("rebar3 private repo setup", "clients#rebar3"),
        ("https://hub.example.com/health/ready", "monitoring/README#health-checks"),
        ("what is HexHub?", "concepts"),
    ],
)
async def test_the_first_result_links_to_the_section_that_the_query_names(query, target):
    hit, *_ = await manual_search.search(query)
    assert hit.ref == f"/help/manual/{target}"


async def test_a_note_on_an_older_release_does_not_represent_its_page():
    hit, *_ = await manual_search.search("helm chart")
    assert page_of(hit) == "operations/kubernetes"
    assert "before" not in hit.title


async def test_manual_pages_are_served_while_a_search_runs(monkeypatch):
    started, finish = threading.Event(), threading.Event()

    def blocked_search(_searcher, _query):
        started.set()
        finish.wait()
        return []

    monkeypatch.setattr(Searcher, "search", blocked_search)
    search = asyncio.create_task(manual_search.search("sso"))
    try:
        assert await asyncio.to_thread(started.wait, 120)
        assert await asyncio.wait_for(manual.page("sso"), 120)
    finally:
        finish.set()
        await search


async def test_an_excerpt_marks_the_matches():
    hit, *_ = await manual_search.search("CycloneDX")
    assert {piece.lower() for piece in hit.excerpt[1::2]} == {"cyclonedx"}
    hit, *_ = await manual_search.search("drain")
    assert hit.excerpt == (
        "On the node, run ",
        "drain",
        " before maintenance, and undrain after it.",
    )


@pytest.mark.extended
async def test_every_setting_finds_its_definition():
    for name, about in declared().items():
        variable = about.variable_name(name)
        hits = (await manual_search.search(variable))[:2]
        (hit,) = [hit for hit in hits if page_of(hit) == "reference/configuration"]
        assert variable in hit.excerpt[1].split(", ")


@pytest.mark.parametrize(
    ("query", "anchor"),
    [
        ("hexhub cluster drain --node hub2", "cluster-drain"),
        ("org member add", "org-member-add"),
        ("hexhub doctor", "doctor"),
        ("upstream_enabled = false", "upstream-mirror"),
        ("What does HEXHUB_PORT do?", "server"),
    ],
)
async def test_a_command_or_setting_finds_its_reference(query, anchor):
    hits = await manual_search.search(query)
    assert anchor in [hit.ref.partition("#")[2] for hit in hits[:2]]


@pytest.mark.parametrize(
    "query",
    [
        'sso" OR "',
        "heading: sso*",
        "NEAR(a b",
        "^{-+",
        "\0\1",
        "\ud800",
        "İ ß ﬁ 備份",
        "how to",
        "",
    ],
    ids=ascii,
)
async def test_any_text_is_a_valid_query(query):
    assert len(await manual_search.search(query)) <= RESULTS_MAX


async def test_a_long_query_makes_a_bounded_number_of_lookups(monkeypatch):
    lookups = []
    monkeypatch.setattr(Index, "score_sections", lambda _, phrase: lookups.append(phrase) or {})
    await manual_search.search(" ".join(f"w{number}" for number in range(100_000)))
    assert 0 < len(lookups) <= 3 * WORDS_MAX


async def test_searches_beyond_the_queue_limit_are_refused():
    searches = [manual_search.search("sso") for _ in range(manual_search.PENDING_MAX + 1)]
    *served, refused = await asyncio.gather(*searches, return_exceptions=True)
    assert all(isinstance(hits, list) for hits in served)
    assert isinstance(refused, Unavailable)
    assert await manual_search.search("sso")
