"""Detects bots that fetch pages for link previews.

Like package managers they accept any media type, so only the user agent shows that they want HTML.
"""

from __future__ import annotations

import re
from functools import lru_cache

_PROGRAMS = re.compile(
    rb"slackbot|discordbot|mattermost|rocket\.?chat|zulip|synapse|skypeuripreview|telegrambot"
    rb"|whatsapp|facebookexternalhit|twitterbot|linkedinbot|googlebot|bingbot",
    re.IGNORECASE,
)


@lru_cache(1024)
def is_preview_bot(agent: bytes) -> bool:
    """Whether this User-Agent belongs to a link preview bot."""
    return _PROGRAMS.search(agent) is not None
