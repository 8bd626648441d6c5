"""A test browser that stores cookies, and parses and submits forms."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from html.parser import HTMLParser
from http.cookies import SimpleCookie
from urllib.parse import urlencode, urljoin

from multidict import MultiMapping

from tests.hexhub.hubs import Person, Response, TestHub

FORM = "application/x-www-form-urlencoded"
AGENT = "Mozilla/5.0 (X11; Linux x86_64) test"


@dataclass
class Form:
    """A page's form: its action and its current values."""

    action: str
    method: str
    fields: dict[str, str] = field(default_factory=dict)
    disabled: set[str] = field(default_factory=set)


class _Forms(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.forms: list[Form] = []
        self._inside = False

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        of = {name: value or "" for name, value in attrs}
        if tag == "form":
            self.forms.append(Form(of.get("action", ""), of.get("method", "get")))
            self._inside = True
        elif tag == "input" and self._inside and "name" in of:
            self._input(self.forms[-1], of)

    def _input(self, form: Form, of: dict[str, str]) -> None:
        name, value = of["name"], of.get("value", "")
        if "disabled" in of:
            form.disabled.add(name)
        elif of.get("type") not in ("checkbox", "radio"):
            form.fields[name] = value
        elif "checked" in of:
            form.fields[name] = of.get("value", "on")

    def handle_endtag(self, tag: str) -> None:
        if tag == "form":
            self._inside = False


@dataclass
class Page:
    """A response, parsed as a page."""

    address: str
    answer: Response

    @property
    def status(self) -> int:
        return self.answer.status

    @property
    def text(self) -> str:
        return self.answer.body.decode()

    @property
    def location(self) -> str:
        """The target of a redirect."""
        return self.answer.headers["Location"]

    def forms(self) -> list[Form]:
        parser = _Forms()
        parser.feed(self.text)
        return parser.forms

    def form(self, action: str) -> Form:
        """Return the first POST form with this action, or else the first form with it."""
        found = [form for form in self.forms() if form.action == action]
        return next((form for form in found if form.method == "post"), found[0])


class Browser:
    """A browser session. Its IP address is always the loopback."""

    def __init__(self, hub: TestHub) -> None:
        self.hub = hub
        self.cookies: dict[str, str] = {}
        self.set_cookies: list[str] = []
        self._asks = Person(hub, None, None)

    async def get(self, address: str) -> Page:
        """Open a URL without following redirects."""
        return await self._request("GET", address, None)

    async def open(self, address: str) -> Page:
        """Open a URL, and follow redirects."""
        return await self._follow(await self.get(address))

    async def post(self, address: str, fields: Mapping[str, str]) -> Page:
        """Post exactly these fields."""
        return await self._request("POST", address, urlencode(fields).encode())

    async def submit(self, page: Page, action: str, *without: str, **typed: str) -> Page:
        """Submit the page's form for `action`. `typed` fills in fields, with `__` for a colon."""
        form = page.form(action)
        fields = {name: value for name, value in form.fields.items() if name not in without}
        fields |= {name.replace("__", ":"): value for name, value in typed.items()}
        return await self.post(action, fields)

    async def send(self, address: str, action: str, *without: str, **typed: str) -> Page:
        """Open a page, and submit its form."""
        return await self.submit(await self.open(address), action, *without, **typed)

    async def sign_in(self, name: str, password: str) -> Page:
        """Sign in, and follow the redirect."""
        return await self.send("/login", "/login", username=name, password=password)

    async def _follow(self, page: Page) -> Page:
        for _ in range(5):
            if page.status not in (301, 302, 303):
                break
            page = await self.get(urljoin(page.address, page.location))
        return page

    async def _request(self, method: str, address: str, data: bytes | None) -> Page:
        headers = {"User-Agent": AGENT, "Accept": "text/html", "Sec-Fetch-Dest": "document"}
        if self.cookies:
            headers["Cookie"] = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
        if data is not None:
            headers["Content-Type"] = FORM
        response = await self._asks.request(method, address, data=data, headers=headers)
        self._keep(response)
        return Page(address, response)

    def _keep(self, response: Response) -> None:
        """Store a response's cookies, as a browser does."""
        assert isinstance(response.headers, MultiMapping)
        self.set_cookies = list(response.headers.getall("Set-Cookie", []))
        for line in self.set_cookies:
            for name, morsel in SimpleCookie(line).items():
                if morsel["max-age"] == "0":
                    self.cookies.pop(name, None)
                else:
                    self.cookies[name] = morsel.value
