"""Template filters that format times, sizes, numbers and names."""

from __future__ import annotations

import hashlib
import re
from datetime import UTC, datetime, timedelta

from markupsafe import Markup, escape

from hexhub.formats.configuration.rule_names import display_name
from hexhub.formats.text.byte_counts import size as size
from hexhub.formats.text.control_characters import for_source
from hexhub.formats.text.plurals import pluralize
from hexhub.schema import Account
from hexhub.sites.shared.urls.url_quoting import quote_path, quote_segment

STEPS = (
    (60, 1, "second"),
    (3600, 60, "minute"),
    (86_400, 3600, "hour"),
    (30 * 86_400, 86_400, "day"),
    (365 * 86_400, 30 * 86_400, "month"),
)


def ago(then: datetime, now: datetime) -> str:
    """Format a relative time, such as `just now` or `5 minutes ago`."""
    seconds = max(0, int((now - then).total_seconds()))
    if seconds < 10:
        return "just now"
    for below, unit, name in STEPS:
        if seconds < below:
            return f"{pluralize(seconds // unit, name)} ago"
    return f"{pluralize(seconds // (365 * 86_400), 'year')} ago"


def when(then: datetime, now: datetime) -> Markup:
    """Render a `<time>` element with the relative time, and the exact time as its tooltip."""
    exact = then.astimezone(UTC)
    return Markup('<time datetime="{}" title="{}">{}</time>').format(
        exact.strftime("%Y-%m-%dT%H:%M:%SZ"), exact.strftime("%-d %B %Y, %H:%M UTC"), ago(then, now)
    )


def moment(text: str, now: datetime) -> Markup:
    """Render an ISO 8601 string as a relative `<time>` element."""
    return when(datetime.fromisoformat(text), now)


def date(then: datetime) -> Markup:
    """Render a `<time>` element with a date, such as `3 May 2026`."""
    exact = then.astimezone(UTC)
    return Markup('<time datetime="{}" title="{}">{}</time>').format(
        exact.strftime("%Y-%m-%dT%H:%M:%SZ"),
        exact.strftime("%-d %B %Y, %H:%M UTC"),
        exact.strftime("%-d %B %Y"),
    )


def date_and_time(then: datetime) -> Markup:
    """Render a `<time>` element with a date and time, such as `3 May 2026, 14:30 UTC`."""
    exact = then.astimezone(UTC)
    return Markup('<time datetime="{}">{}</time>').format(
        exact.strftime("%Y-%m-%dT%H:%M:%SZ"), exact.strftime("%-d %B %Y, %H:%M UTC")
    )


def duration(length: timedelta) -> str:
    """Format a length of time in its largest unit, such as `3 hours`."""
    seconds = max(0, int(length.total_seconds()))
    units = ((86_400, "day"), (3_600, "hour"), (60, "minute"))
    span, unit = next((each for each in units if seconds >= 2 * each[0]), (1, "second"))
    return pluralize(seconds // span, unit)


def finding_text(text: str) -> Markup:
    """Mark up a finding's commands, and link its references to the manual."""
    html = re.sub("`([^`]*)`", r"<code>\1</code>", str(escape(text)))
    link = r'<a href="/help/manual/\1\2">the manual</a>'
    return Markup(re.sub(r"\bdocs/([\w/-]{1,80})\.md(#[\w-]+)?", link, html))


def format_limit(octets: int) -> str:
    """Format a size limit in binary units if it is exact (`10 GiB`), or else in decimal units."""
    for unit, name in ((1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB")):
        if octets >= unit and octets % unit == 0:
            return f"{octets // unit:,} {name}"
    return size(octets)


def short(number: int) -> str:
    """Abbreviate a number, such as `950`, `12.3k` or `4.1M`."""
    if number < 1000:
        return str(number)
    for below, unit, name in ((1_000_000, 1000, "k"), (1_000_000_000, 1_000_000, "M")):
        if number < below:
            return f"{number / unit:.1f}".removesuffix(".0") + name
    return f"{number / 1_000_000_000:.1f}".removesuffix(".0") + "G"


def prevent_hyphen_breaks(text: object) -> Markup:
    """Mark up a command so that lines wrap between words but not after hyphens."""
    parts = re.split(r"(\s+)", str(text))
    whole = Markup('<span class="whole">{}</span>')
    return Markup("").join(whole.format(part) if "-" in part else part for part in parts)


BROWSERS = (
    ("Edg", "Edge"),
    ("OPR/", "Opera"),
    ("Firefox/", "Firefox"),
    ("Chrom", "Chrome"),
    ("Safari/", "Safari"),
)
SYSTEMS = (
    ("Android", "Android"),
    ("iPhone", "iPhone"),
    ("iPad", "iPad"),
    ("Windows", "Windows"),
    ("Mac OS", "macOS"),
    ("Linux", "Linux"),
)


def device(user_agent: str) -> str:
    """Summarize a browser's user agent as `Firefox on Windows`. Others are only truncated."""
    if not user_agent.startswith("Mozilla/"):
        return user_agent[:60]
    browser = next((name for mark, name in BROWSERS if mark in user_agent), "Browser")
    system = next((name for mark, name in SYSTEMS if mark in user_agent), "")
    return f"{browser} on {system}" if system else browser


def element_id(text: str) -> str:
    """Derive a valid HTML element ID from arbitrary text."""
    return "i" + hashlib.blake2s(text.encode(), digest_size=6).hexdigest()


def initials(name: str) -> str:
    """Return avatar initials: `AU` for `acme_ui`, `MA` for `mara`."""
    words = re.findall(r"[^\W_]+", name)
    return ("".join(word[0] for word in words[:2]) if len(words) > 1 else name[:2]).upper()


def avatar_color(name: str) -> int:
    """Map a name to one of five avatar colors, deterministically."""
    return hashlib.blake2s(name.encode(), digest_size=1).digest()[0] % 5


FILTERS = {
    "account": Account,
    "initials": initials,
    "tone": avatar_color,
    "ident": element_id,
    "unbroken": prevent_hyphen_breaks,
    "device": device,
    "ago": ago,
    "when": when,
    "date": date,
    "date_and_time": date_and_time,
    "moment": moment,
    "counted": pluralize,
    "size": size,
    "duration": duration,
    "finding_text": finding_text,
    "bound": format_limit,
    "short": short,
    "segment": quote_segment,
    "pathquote": quote_path,
    "source": for_source,
    "rule_name": display_name,
}
