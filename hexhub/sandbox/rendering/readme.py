"""Renders an untrusted README as sanitized HTML.

Markdown is converted to HTML, relative links are resolved to package files, and an allowlist
sanitizer runs last. External images are proxied by the hub or replaced with links, so that other
hosts cannot track readers.
"""

from __future__ import annotations

import re
import secrets
from collections import Counter
from html import escape
from html.parser import HTMLParser
from pathlib import PurePosixPath
from posixpath import join, normpath
from typing import NamedTuple
from urllib.parse import quote, unquote, urlsplit

import nh3
from pygments.token import STANDARD_TYPES

from hexhub.sandbox.rendering import diagram, highlight, markdown

DEPTH_MAX = 100
"""Maximum element nesting depth. The sanitizer's running time is quadratic in the depth."""

_TAGS = (
    "a abbr b blockquote br caption code dd del details div dl dt em figcaption figure h1 h2 h3 h4 "
    "h5 h6 hr i img input ins kbd li mark ol p picture pre q s samp section small span strong sub "
    "summary sup table tbody td tfoot th thead tr u ul var"
)
TAGS = set(_TAGS.split())
ATTRIBUTES = {
    "a": {"href", "title", "id"},
    "img": {"src", "alt", "title", "width", "height", "loading"},
    "input": {"type", "checked", "disabled"},
    "td": {"align", "colspan", "rowspan"},
    "th": {"align", "colspan", "rowspan"},
    "ol": {"start"},
    "li": {"id"},
    "details": {"open"},
} | {f"h{level}": {"id"} for level in range(1, 7)}
ALERTS = ("note", "tip", "important", "warning", "caution")
CLASSES = {
    "span": {name for name in STANDARD_TYPES.values() if name},
    "div": {"markdown-alert", *(f"markdown-alert-{kind}" for kind in ALERTS)},
    "p": {"markdown-alert-title"},
}
ALIGNED = re.compile(r"text-align:\s*(left|center|right)")
SCHEMES = {"http", "https", "mailto"}
VOID = {"br", "hr", "img", "input"}
IMPLICITLY_CLOSED = {"p", "li", "dt", "dd", "tr", "td", "th", "thead", "tbody", "tfoot", "option"}
"""Elements that the next sibling with the same tag closes implicitly."""
CONTAINERS = {"ul", "ol", "dl", "table", "blockquote", "div", "details", "section"}
"""Containers that limit the scope of implicit closing."""
PICTURES_MAX = 100
"""Maximum number of external images per page. Additional images become links."""
MARKDOWN = {".md", ".markdown", ".livemd", ""}


class RenderedReadme(NamedTuple):
    """A README as HTML, and the URLs of its external images in proxy index order."""

    html: str
    pictures: list[str]


class _Diagrams:
    """Replaces diagrams with placeholders, and renders them after sanitization."""

    def __init__(self) -> None:
        # Random, so that a README cannot forge a placeholder.
        self._word = secrets.token_hex(8)
        self._sources: list[str] = []

    def render_code_block(self, text: str, language: str, _: str) -> str:
        """Return a highlighted code block, or a placeholder if it is a diagram."""
        if language == "mermaid" and len(self._sources) < diagram.DIAGRAMS_MAX:
            self._sources.append(text)
            return f"<pre>{self._word}{len(self._sources) - 1}</pre>"
        return highlight.to_html(text, highlight.lexer_for_language(language) if language else None)

    def replace_placeholders(self, html: str) -> str:
        """Replace the placeholders with rendered diagrams."""
        found = re.compile(rf"<pre[^>]*>{self._word}(\d+)</pre>")
        return found.sub(lambda place: diagram.render_html(self._sources[int(place[1])]), html)


class _HtmlRewriter(HTMLParser):
    """Rewrites HTML: relative URLs become absolute paths of this package's files."""

    def __init__(self, folder: str, files: str, raw: str, pictures: str | None) -> None:
        super().__init__(convert_charrefs=False)
        self._folder, self._files, self._raw, self._pictures = folder, files, raw, pictures
        self.outside: list[str] = []
        self._links = 0
        self._open: list[str] = []
        self._left_out: Counter[str] = Counter()
        self.parts: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        values = {name: value or "" for name, value in attrs}
        if tag == "img":
            self._rewrite_image(values)
            return
        if tag not in VOID and not self._push_element(tag):
            return
        if tag == "a":
            self._links += 1
            if "href" in values:
                values["href"] = self._resolve_url(values["href"], self._files)
        for name in ("id", "name"):
            if values.get(name):
                values["id"] = "readme-" + values[name]
        if tag == "input" and values.get("type") != "checkbox":
            return
        if tag in ("td", "th") and (aligned := ALIGNED.match(values.get("style", ""))):
            values["align"] = aligned[1]
        written = "".join(f' {name}="{escape(value)}"' for name, value in values.items())
        self.parts.append(f"<{tag}{written}>")

    def handle_startendtag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.handle_starttag(tag, attrs)
        if tag not in VOID:
            self.handle_endtag(tag)

    def _push_element(self, tag: str) -> bool:
        """Track a start tag. Return False if it is too deep, which drops the tag but not its text."""
        if tag in IMPLICITLY_CLOSED:
            for at in range(len(self._open) - 1, -1, -1):
                if self._open[at] == tag:
                    del self._open[at:]
                    break
                if self._open[at] in CONTAINERS:
                    break
        if len(self._open) >= DEPTH_MAX:
            self._left_out[tag] += 1
            return False
        self._open.append(tag)
        return True

    def handle_endtag(self, tag: str) -> None:
        if self._left_out[tag]:
            self._left_out[tag] -= 1
            return
        if tag in self._open:
            at = len(self._open) - 1 - self._open[::-1].index(tag)
            del self._open[at:]
        if tag == "a":
            self._links = max(0, self._links - 1)
        self.parts.append(f"</{tag}>")

    def handle_data(self, data: str) -> None:
        self.parts.append(escape(data, quote=False))

    def handle_entityref(self, name: str) -> None:
        self.parts.append(f"&{name};")

    def handle_charref(self, name: str) -> None:
        self.parts.append(f"&#{name};")

    def _rewrite_image(self, values: dict[str, str]) -> None:
        source, words = values.get("src", "").strip(), values.get("alt", "")
        if not _is_external(source):
            self._emit_image(values, self._resolve_url(source, self._raw))
            return
        if source.startswith("//"):
            source = f"https:{source}"
        shown = escape(words or "picture")
        if not _is_http_url(source):
            self.parts.append(shown)
        elif self._pictures is not None and len(self.outside) < PICTURES_MAX:
            self._emit_image(values, f"{self._pictures}/{len(self.outside)}")
            self.outside.append(source)
        elif self._links:
            self.parts.append(shown)
        else:
            self.parts.append(f'<a href="{escape(source)}">{shown}</a>')

    def _emit_image(self, values: dict[str, str], address: str) -> None:
        safe_attributes = {"src": address, "alt": values.get("alt", ""), "loading": "lazy"}
        safe_attributes |= {
            name: values[name] for name in ("title", "width", "height") if name in values
        }
        written = "".join(f' {name}="{escape(value)}"' for name, value in safe_attributes.items())
        self.parts.append(f"<img{written}>")

    def _resolve_url(self, address: str, base: str) -> str:
        if address.startswith("#"):
            return "#readme-" + address[1:]
        if _is_external(address):
            return address
        path, mark, fragment = address.partition("#")
        path = unquote(path.partition("?")[0])
        inside = normpath(f"/{self._folder}/{path}").lstrip("/")
        # In a monorepo, such a link leads to another directory of the source repository.
        written = normpath(join(self._folder, path))
        is_outside = base == self._files and written.startswith(("/", "../"))
        query = f"?outside={quote(written)}" * is_outside
        return f"{base}/{quote(inside)}{query}{mark}{fragment}"


def _is_external(address: str) -> bool:
    try:
        parts = urlsplit(address.strip())
    except ValueError:
        return True
    return bool(parts.scheme or parts.netloc) or address.lstrip().startswith(("//", "\\"))


def _is_http_url(address: str) -> bool:
    try:
        parts = urlsplit(address)
    except ValueError:
        return False
    return parts.scheme in ("http", "https") and bool(parts.hostname)


def render(
    text: str, path: str, files: str, raw: str, pictures: str | None = None
) -> RenderedReadme:
    """Render the README at `path`. `files` and `raw` are the base URLs for links and images.

    `pictures` is the base URL of the image proxy. Without it, external images become links.
    """
    diagrams = _Diagrams()
    if PurePosixPath(path).suffix.lower() in MARKDOWN:
        html = markdown.create_parser(diagrams.render_code_block).render(text)
    else:
        html = f"<pre>{escape(text)}</pre>"
    rewriter = _HtmlRewriter(str(PurePosixPath(path).parent), files, raw, pictures)
    rewriter.feed(_without_declarations(html))
    rewriter.close()
    cleaned = nh3.clean(
        "".join(rewriter.parts),
        tags=TAGS,
        clean_content_tags={"script", "style", "svg", "math", "iframe", "object", "template"},
        attributes={tag: set(names) for tag, names in ATTRIBUTES.items()},
        allowed_classes=CLASSES,
        url_schemes=SCHEMES,
        link_rel="nofollow noopener noreferrer ugc",
        strip_comments=True,
    )
    return RenderedReadme(
        diagrams.replace_placeholders(_add_accessibility(cleaned)), rewriter.outside
    )


def _without_declarations(html: str) -> str:
    """Strip declarations, processing instructions and unclosed comments.

    Browsers never show them, and the parser can scan the rest of the input for the end of each.
    """
    html = re.sub(r"<(?:\?|!(?!--))[^<>]*>?", "", html)
    ended = html.rfind("-->") + 1
    begun = html.find("<!--", ended)
    return html if begun < 0 else html[:begun]


def _add_accessibility(html: str) -> str:
    """Label task checkboxes, set text direction and keyboard focus, and demote headings."""
    html = html.replace('<input type="checkbox"', '<input aria-label="task" type="checkbox"')
    html = re.sub(r"<input (?![^>]*aria-label)", '<input aria-label="task" ', html)
    for scrolling in ("pre", "table"):
        html = html.replace(f"<{scrolling}>", f'<{scrolling} tabindex="0">')
    html = re.sub(r"<(p|h[1-6]|ul|ol|dl|blockquote|table)(?=[ >])", r'<\1 dir="auto"', html)
    return re.sub(r"<(/?)h([1-6])\b", lambda m: f"<{m[1]}h{min(6, int(m[2]) + 1)}", html)
