"""The text of mails: a template is a subject, a blank line and paragraphs, with links on their own
lines. The HTML is made from the same paragraphs, so that both always say the same.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache, partial
from html import escape

from jinja2 import Environment, PackageLoader, StrictUndefined, TemplateError

from hexhub import snippets
from hexhub.domain import mails
from hexhub.formats.control_characters import without_controls
from hexhub.formats.defang import defang
from hexhub.schema import PUBLIC

SUBJECT_PREFIX = "HexHub - "
VALUE_LENGTH_MAX = 2_000
ADDRESSES = frozenset({"address", "link", "provider"})
"""Values that are addresses. All others are names and words that somebody chose."""


@dataclass(frozen=True, slots=True)
class Written:
    """A mail without its recipient."""

    subject: str
    text: str
    html: str


@cache
def _templates() -> Environment:
    return Environment(
        loader=PackageLoader("hexhub.mail"),
        undefined=StrictUndefined,
        trim_blocks=True,
        autoescape=False,
    )


def names() -> list[str]:
    """Every template."""
    return [name.removesuffix(".txt") for name in _templates().list_templates(extensions=["txt"])]


def write(template: str, values: Mapping[str, str], url: str) -> Written:
    """The mail of a template; `url` is the base address of the hub. Raises ValueError.

    A value is limited to one line, so that nobody can add a header, a line or a paragraph. An address in
    a name cannot be clicked: readers trust what the hub sends. For a list of values, templates find in
    `lines` all whose name begins with `line`, in the order of their names.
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
    if template in mails.OPTIONAL:
        text += f"Choose which mails you get:\n{url}/dashboard/mails\n"
    return Written(SUBJECT_PREFIX + subject.strip(), text, _html(text, subject, url))


def _snippet(url: str, name: str, organization: str, package: str, version: str) -> str:
    target = snippets.Target(url, organization or PUBLIC, package=package, version=version)
    return snippets.render(name, target)


def _one_line(value: object) -> str:
    return without_controls(str(value)).strip()[:VALUE_LENGTH_MAX]


def _html(text: str, subject: str, url: str) -> str:
    paragraphs = [
        f"<p>{'<br>'.join(_linked(line, url) for line in paragraph.splitlines())}</p>"
        for paragraph in text.split("\n\n")
    ]
    return (
        '<!doctype html><html lang="en"><head><meta charset="utf-8">'
        f"<title>{escape(subject.strip())}</title></head>"
        f"<body>{''.join(paragraphs)}</body></html>"
    )


def _linked(line: str, url: str) -> str:
    """Turn a line that is one of our own addresses into a
    link; an address inside a name stays text.
    """
    shown = escape(line)
    own = line == url or line.startswith(f"{url}/")
    return f'<a href="{shown}">{shown}</a>' if own and " " not in line else shown
