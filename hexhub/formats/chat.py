"""A sentence with a link, as chat rooms take it: Slack, Teams (an Adaptive Card) and Discord.

Names in a sentence were chosen by users: none of them becomes a link, a mention or an emphasis.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from hexhub.formats.defang import defang

LENGTH_MAX = 1500
"""Below what each of them takes."""
MARKDOWN = re.compile(r"([\\`*_{}\[\]()<>#+!|~])")


def _plain(text: str) -> str:
    """Text that Markdown shows as it is."""
    return MARKDOWN.sub(r"\\\1", text)


def slack(text: str, link: str) -> dict[str, object]:
    """`text` in Slack's mrkdwn, in which &, < and > begin everything that is not text."""
    plain = text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    return {
        "text": plain,
        "unfurl_links": False,
        "blocks": [
            {"type": "section", "text": {"type": "plain_text", "text": text, "emoji": False}},
            {"type": "context", "elements": [{"type": "mrkdwn", "text": f"<{link}|Look at it>"}]},
        ],
    }


def teams(text: str, link: str) -> dict[str, object]:
    """An Adaptive Card in a message, as the webhook of a Teams workflow takes it."""
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.4",
        "body": [{"type": "TextBlock", "text": _plain(text), "wrap": True}],
        "actions": [{"type": "Action.OpenUrl", "title": "Look at it", "url": link}],
    }
    kind = "application/vnd.microsoft.card.adaptive"
    return {
        "type": "message",
        "attachments": [{"contentType": kind, "contentUrl": None, "content": card}],
    }


def discord(text: str, link: str) -> dict[str, object]:
    """A message of Discord that mentions nobody, whatever it says."""
    return {
        "content": f"{_plain(text)} [Look at it](<{link}>)",
        "allowed_mentions": {"parse": []},
    }


FORMATS: Mapping[str, Callable[[str, str], dict[str, object]]] = {
    "slack": slack,
    "teams": teams,
    "discord": discord,
}


def message(format: str, text: str, link: str) -> dict[str, object]:
    """The message for one of `FORMATS`."""
    text = defang(text[: LENGTH_MAX + 1])
    shortened = text if len(text) <= LENGTH_MAX else text[: LENGTH_MAX - 1] + "…"
    return FORMATS[format](shortened, link)
