"""Webhook payloads for Slack, Microsoft Teams and Discord: one sentence and a link.

The text contains user-chosen names, which must not become links, mentions or formatting.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from hexhub.formats.text.defang import defang

LENGTH_MAX = 1500
"""Below the message size limit of all three services."""
MARKDOWN = re.compile(r"([\\`*_{}\[\]()<>#+!|~])")


def _escape_markdown(text: str) -> str:
    return MARKDOWN.sub(r"\\\1", text)


def slack_payload(text: str, link: str) -> dict[str, object]:
    """Build a Slack message. In mrkdwn, `&`, `<` and `>` are the control characters."""
    plain = text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    return {
        "text": plain,
        "unfurl_links": False,
        "blocks": [
            {"type": "section", "text": {"type": "plain_text", "text": text, "emoji": False}},
            {
                "type": "context",
                "elements": [{"type": "mrkdwn", "text": f"<{link}|View in HexHub>"}],
            },
        ],
    }


def teams_payload(text: str, link: str) -> dict[str, object]:
    """Build an Adaptive Card message for a Teams workflow webhook."""
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.4",
        "body": [{"type": "TextBlock", "text": _escape_markdown(text), "wrap": True}],
        "actions": [{"type": "Action.OpenUrl", "title": "View in HexHub", "url": link}],
    }
    kind = "application/vnd.microsoft.card.adaptive"
    return {
        "type": "message",
        "attachments": [{"contentType": kind, "contentUrl": None, "content": card}],
    }


def discord_payload(text: str, link: str) -> dict[str, object]:
    """Build a Discord message with mentions disabled."""
    return {
        "content": f"{_escape_markdown(text)} [View in HexHub](<{link}>)",
        "allowed_mentions": {"parse": []},
    }


FORMATS: Mapping[str, Callable[[str, str], dict[str, object]]] = {
    "slack": slack_payload,
    "teams": teams_payload,
    "discord": discord_payload,
}


def build_payload(format: str, text: str, link: str) -> dict[str, object]:
    """Defang and truncate the text, and build the payload for one of `FORMATS`."""
    text = defang(text[: LENGTH_MAX + 1])
    shortened = text if len(text) <= LENGTH_MAX else text[: LENGTH_MAX - 1] + "…"
    return FORMATS[format](shortened, link)
