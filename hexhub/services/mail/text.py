"""Email template rendering.

The first line of a template is the subject. Paragraphs follow, with each link on its own line.
The HTML part is generated from the plain text, so the two always match.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache, partial
from html import escape

from jinja2 import Environment, PackageLoader, StrictUndefined, TemplateError

from hexhub import snippets
from hexhub.domain.core import mail_queue
from hexhub.formats.text.control_characters import without_controls
from hexhub.formats.text.defang import defang
from hexhub.schema import PUBLIC

SUBJECT_PREFIX = "HexHub - "
VALUE_LENGTH_MAX = 2_000
ADDRESSES = frozenset({"address", "link", "provider"})
"""Variables that may hold a URL or an email address. All others are defanged."""


@dataclass(frozen=True, slots=True)
class RenderedEmail:
    """The subject and bodies of a rendered email."""

    subject: str
    text: str
    html: str


@cache
def _templates() -> Environment:
    return Environment(
        loader=PackageLoader("hexhub.services.mail"),
        undefined=StrictUndefined,
        trim_blocks=True,
        autoescape=False,
    )


def template_names() -> list[str]:
    """Return the names of all email templates."""
    return [name.removesuffix(".txt") for name in _templates().list_templates(extensions=["txt"])]


def render_email(template: str, values: Mapping[str, str], url: str) -> RenderedEmail:
    """Render an email template. `url` is the hub's base URL. Raises ValueError.

    Values are reduced to one line to prevent header and content injection. URLs in user input
    are defanged because recipients trust email from the hub. The `lines` template variable
    lists all values whose name starts with `line`, sorted by name.
    """
    clean = {
        name: _one_line(value) if name in ADDRESSES else defang(_one_line(value))
        for name, value in values.items()
    }
    lines = [clean[name] for name in sorted(clean) if name.startswith("line")]
    try:
        rendered = (
            _templates()
            .get_template(f"{template}.txt")
            .render(clean | {"url": url, "lines": lines, "snippet": partial(_snippet, url)})
        )
    except TemplateError as error:
        raise ValueError(f"template {template}: {error}") from error
    subject, _, body = rendered.strip().partition("\n")
    text = f"{body.strip()}\n\n-- \nHexHub at {url}\n"
    if template in mail_queue.OPTIONAL:
        text += f"Manage email notifications:\n{url}/dashboard/notifications\n"
    return RenderedEmail(SUBJECT_PREFIX + subject.strip(), text, _html(text, subject, url))


def _snippet(url: str, name: str, organization: str, package: str, version: str) -> str:
    target = snippets.Target(url, organization or PUBLIC, package=package, version=version)
    return snippets.render(name, target)


def _one_line(value: object) -> str:
    return without_controls(str(value)).strip()[:VALUE_LENGTH_MAX]


def _html(text: str, subject: str, url: str) -> str:
    paragraphs = [
        f"<p>{'<br>'.join(_link_line(line, url) for line in paragraph.splitlines())}</p>"
        for paragraph in text.split("\n\n")
    ]
    return (
        '<!doctype html><html lang="en"><head><meta charset="utf-8">'
        f"<title>{escape(subject.strip())}</title></head>"
        f"<body>{''.join(paragraphs)}</body></html>"
    )


def _link_line(line: str, url: str) -> str:
    """Escape a line, and link it only if the entire line is a URL on this hub."""
    shown = escape(line)
    own = line == url or line.startswith(f"{url}/")
    return f'<a href="{shown}">{shown}</a>' if own and " " not in line else shown
