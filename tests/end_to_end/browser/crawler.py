"""Follows every link and submits every form that one role is shown.

The hub is rolled back after each submission, so every form meets the state that displayed it.
Each distinct link is requested. Each kind of page is opened, and each kind of form submitted, once
for every role. Navigation is slow, so a page is rendered only for the first role that has it, and
everything else uses a background tab.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any
from urllib.parse import parse_qsl, urljoin, urlsplit

from playwright.sync_api import Error, Page

from hexhub.http.routes import Router
from hexhub.sites import web
from tests.end_to_end.browser.roles_hub import RolesHub
from tests.end_to_end.browser.tabs import BackgroundTab, PageContent, RenderedTab

ROUTER = Router(web.routes())
CATCH_ALL = "/{path*}"
HTML = {"Accept": "text/html", "Sec-Fetch-Dest": "document"}
SSO = "/login/sso"
"""This link signs in, and redirects to another origin, which only a rendered tab can follow."""
CHANGES_ROLE = ("/orgs", "/invitation")
"""After these forms, the user has the pages of another role."""
VERSION = re.compile(r"\d+\.\d+\.\d+(-rc\.\d+)?")


def find_route(method: str, path: str) -> tuple[str, dict[str, str]]:
    """Return the pattern of the web route for a path, and its parameters."""
    request: Any = SimpleNamespace(headers=HTML, raw_path=path)
    found = ROUTER.find(request, method, [part for part in path.split("/") if part])
    return (found[0].pattern, found[1]) if found else (CATCH_ALL, {})


def page_kind(url: str) -> tuple[str, ...]:
    """Identify the pages that have the same links and forms for one role."""
    parts = urlsplit(url)
    pattern, parameters = find_route("GET", parts.path)
    query = dict(parse_qsl(parts.query, keep_blank_values=True))
    tab = query.get("show", "")
    if tab == "manage":  # the role differs between the public and the private package
        return (re.sub(r"/\d[^/]*$", "", parts.path), tab)
    if pattern.startswith("/packages/{name}") and tab:
        return ("/packages", tab)
    subpage = re.sub(r"^([^/]+/)?\d[^/]*", "VERSION", parameters.get("rest", "")).split("/")[:3]
    subpage[2:] = ["PATH"] * len(subpage[2:])
    variants = {"policy", "user_code", "key", "again", "trial"}
    return (pattern, tab, "/".join(subpage), *sorted(query.keys() & variants))


@dataclass(frozen=True)
class Submit:
    """Identifies the buttons that do the same thing."""

    method: str
    pattern: str
    subject: str
    label: str

    @classmethod
    def of(cls, button: dict[str, str]) -> Submit:
        method = button["method"]
        pattern, parameters = find_route(method, button["action"])
        subject = parameters.get("act") or parameters.get("action") or ""
        if pattern.startswith("/manage/"):
            subject = parameters["name"]
        label = "" if pattern == "/theme" else re.sub(r"\S+@\S+|\d+", "", button["label"])
        return cls(method, pattern if pattern != CATCH_ALL else button["action"], subject, label)

    def __str__(self) -> str:
        return f"[{self.label}] {self.method} {self.pattern} {self.subject}".rstrip()


Step = str | Submit
Tab = RenderedTab | BackgroundTab
Trail = tuple[Step, ...]
"""A URL, and the forms that are submitted from there."""


class Crawler:
    """`page` is signed in as the role. `values` returns the input for a form.

    `shared` collects what earlier roles have rendered or requested.
    """

    def __init__(
        self,
        site: RolesHub,
        role: str,
        page: Page,
        values: Callable[[Submit, PageContent], dict[str, str]],
        shared: set[object],
    ) -> None:
        self.failures: list[str] = []
        self._site, self._context, self._values, self._shared = site, page.context, values, shared
        self._rendered, self._background = RenderedTab(page), BackgroundTab(page.context)
        self._tables, self._cookies = site.run(site.snapshot()), page.context.cookies()
        self._pages: deque[tuple[Trail, Tab]] = deque()
        self._forms: deque[tuple[Trail, Tab]] = deque()
        self._seen: set[object] = set()
        self._role, self._changed = role, False

    def crawl(self, links: Iterable[str], typed: Iterable[str]) -> None:
        """Start from `links`, which must work, and from `typed` URLs, which may be refused."""
        for urls, may_refuse in ((links, False), (typed, True)):
            absolute = [urljoin(self._site.hub.url, url) for url in urls]
            self._check_links((), absolute, may_refuse=may_refuse)
            while self._pages:
                self._visit(*self._pages.popleft())
        # Forms come last, so that their results add only what the unchanged hub does not show.
        while self._pages or self._forms:
            self._visit(*(self._pages or self._forms).popleft())

    def _visit(self, trail: Trail, tab: Tab) -> None:
        self._reset()
        shown = None
        try:
            for step in trail:
                shown = self._take(tab, step, shown)
        except (Error, LookupError, ValueError) as error:
            self._fail(trail, repr(error)[:300])
            return
        if shown.status >= 400 and not (shown.status == 422 and shown.warns):
            self._fail(trail, f"{shown.status} {' '.join(shown.alerts)}")
        elif self._has_same_role(trail[-1], shown):
            self._check_links(trail, shown.links)
            for submit in map(Submit.of, shown.buttons):
                if _add(self._seen, submit):
                    self._enqueue((*trail, submit), submit)

    def _has_same_role(self, step: Step, shown: PageContent) -> bool:
        if isinstance(step, Submit) and step.pattern in CHANGES_ROLE:
            return False
        return shown.url.startswith(self._site.hub.url) and shown.user == self._role

    def _enqueue(self, trail: Trail, kind: object) -> None:
        crosses = urlsplit(trail[0]).path == SSO
        render = crosses or (len(trail) == 1 and _add(self._shared, kind))
        queue = self._pages if len(trail) == 1 and not crosses else self._forms
        queue.append((trail, self._rendered if render else self._background))

    def _check_links(self, trail: Trail, urls: list[str], *, may_refuse: bool = False) -> None:
        for url in (each.partition("#")[0] for each in urls):
            if not url.startswith(f"{self._site.hub.url}/"):
                continue
            kind = page_kind(url)
            # The manual is the same for every role.
            seen = self._shared if kind[0].startswith("/help/manual") else self._seen
            if not _add(seen, VERSION.sub("", re.sub(r"[?&]return=[^&]*", "", url))):
                continue
            target = url
            if kind[0] != SSO:
                status, is_page, target = self._request(url)
                if status >= (500 if may_refuse else 400):
                    self._fail((*trail, url), str(status))
                if status >= 400 or not is_page or page_kind(target)[0] == CATCH_ALL:
                    continue
            if not self._changed and _add(self._seen, page_kind(target)):
                self._enqueue((url,), page_kind(target))

    def _request(self, url: str) -> tuple[int, bool, str]:
        """Follow a link with the browser's cookies. Returns the status, whether HTML, and URL."""
        cookies = self._context.cookies() if self._changed else self._cookies
        header = "; ".join(f"{cookie['name']}={cookie['value']}" for cookie in cookies)

        async def request() -> tuple[int, bool, str]:
            session = self._site.hub.session
            async with session.get(url, headers=HTML | {"Cookie": header}) as response:
                await response.read()
                return response.status, response.content_type == "text/html", str(response.url)

        return self._site.run(request())

    def _take(self, tab: Tab, step: Step, shown: PageContent | None) -> PageContent:
        if isinstance(step, Submit):
            self._changed |= step.method == "POST"
            index = [Submit.of(button) for button in shown.buttons].index(step)
            return tab.submit(index, self._values(step, shown))
        self._changed |= urlsplit(step).path == SSO
        return tab.open(step)

    def _reset(self) -> None:
        if self._changed:
            self._site.run(self._site.roll_back(self._tables))
            self._context.clear_cookies()
            self._context.add_cookies(self._cookies)
            self._changed = False

    def _fail(self, trail: Trail, problem: str) -> None:
        steps = " -> ".join(str(step).removeprefix(self._site.hub.url) for step in trail)
        self.failures.append(f"{steps}: {' '.join(problem.split())}")


def _add(seen: set[object], item: object) -> bool:
    """Add an item to a set, and return whether it is new."""
    new = item not in seen
    seen.add(item)
    return new
