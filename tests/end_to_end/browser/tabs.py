"""Two ways for Chromium to open a page and submit its forms: rendered, and in the background."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from playwright.sync_api import BrowserContext, Page

# Collapsed menus and dialogs count as visible: one click opens them.
LIBRARY = """
const buttons = (page) => [...page.querySelectorAll("button")].filter(
  (button) => button.form && button.type === "submit" && !button.disabled);
const method = (button) => (button.form.getAttribute("method") ?? "get").toUpperCase();
const action = (button, url) => new URL(
  button.getAttribute("formaction") ?? button.form.getAttribute("action") ?? "", url);
const read = (page, url) => ({
  url,
  links: [...page.querySelectorAll("a[href]:not([href^='#'])")].map(
    (a) => new URL(a.getAttribute("href"), url).href),
  buttons: buttons(page).map((button) => (
    {method: method(button), action: action(button, url).pathname, label: button.textContent.trim()})),
  alerts: [...page.querySelectorAll("[role=alert], .message")].map((each) => each.textContent),
  warns: Boolean(page.querySelector("[name=confirm_lockout]")),
  user: page.querySelector("header .menu summary")?.textContent.trim() ?? "anonymous",
  code: page.querySelector("li code")?.textContent ?? "",
});
const fill = (button, values) => {
  for (const field of button.form.elements) {
    const value = values[field.name];
    if (field.type === "hidden" || field.tagName === "BUTTON") continue;
    if (value === undefined) {
      if (field.required && field.tagName === "SELECT" && !field.value) field.selectedIndex = 1;
    } else if (field.type === "file") {
      const transfer = new DataTransfer();
      transfer.items.add(new File([value], "mix.lock"));
      field.files = transfer.files;
    } else if (field.type === "checkbox") field.checked = true;
    else field.value = value;
  }
  const invalid = [...button.form.elements].filter((field) => !field.checkValidity());
  if (invalid.length) throw new Error(`no valid value for ${invalid.map((field) => field.name)}`);
};
const load = async (url, options) => {
  const response = await fetch(url, {headers: {Accept: "text/html"}, ...options});
  const html = response.headers.get("Content-Type")?.startsWith("text/html");
  const text = await response.text();
  window.parsed = new DOMParser().parseFromString(html ? text : "", "text/html");
  window.parsedUrl = response.url;
  return {status: response.status, ...read(parsed, parsedUrl)};
};
"""
CLICK = """
const button = buttons(document)[index];
fill(button, values);
// Reach the server even where a script would handle the form, as for the theme.
addEventListener("submit", (event) => event.stopPropagation(), true);
button.click();
"""
SEND = """
const button = buttons(parsed)[index];
fill(button, values);
const data = new FormData(button.form, button), url = action(button, parsedUrl);
if (method(button) === "GET") return load(`${url.pathname}?${new URLSearchParams(data)}`);
const multipart = button.form.enctype === "multipart/form-data";
return load(url, {method: "POST", body: multipart ? data : new URLSearchParams(data)});
"""


@dataclass(frozen=True)
class PageContent:
    """A page's content. `warns` marks a lockout warning, and `code` is its first listed code."""

    status: int
    url: str
    links: list[str]
    buttons: list[dict[str, str]]
    alerts: list[str]
    warns: bool
    user: str
    code: str


def _evaluate(page: Page, script: str, **arguments: object) -> Any:
    return page.evaluate(f"({{{', '.join(arguments)}}}) => {{{LIBRARY}{script}}}", arguments)


class RenderedTab:
    """Navigates and clicks, under the page's scripts and content security policy."""

    def __init__(self, page: Page) -> None:
        self._page = page

    def open(self, url: str) -> PageContent:
        return self._read(self._page.goto(url, wait_until="domcontentloaded").status)

    def submit(self, index: int, values: dict[str, str]) -> PageContent:
        with self._page.expect_navigation(wait_until="domcontentloaded") as response:
            _evaluate(self._page, CLICK, index=index, values=values)
        return self._read(response.value.status)

    def _read(self, status: int) -> PageContent:
        return PageContent(status, **_evaluate(self._page, "return read(document, location.href)"))


class BackgroundTab:
    """Fetches, parses, validates and encodes like `RenderedTab`, but skips the costly navigation."""

    def __init__(self, context: BrowserContext) -> None:
        self._page = context.new_page()
        self._page.goto("/robots.txt")  # the hub's origin, without a content security policy

    def open(self, url: str) -> PageContent:
        return PageContent(**_evaluate(self._page, "return load(url)", url=url))

    def submit(self, index: int, values: dict[str, str]) -> PageContent:
        return PageContent(**_evaluate(self._page, SEND, index=index, values=values))
