"""Reads the hub's known issuer URLs, which domain/sso/providers.py maintains."""

from __future__ import annotations

import msgspec

from cluster import View
from hexhub.domain.core import settings

SETTING = "sso_providers"
REPLACED = ""
"""The provider ID of a URL whose users are not those of any later provider."""
RETIRED = "sso_retired_providers"
"""The replaced URLs whose confirmations still count. Before 0.11.0, a replacement voided them."""


def load(view: View) -> dict[str, str]:
    """Map each URL to the ID of its provider, which is one of that provider's URLs."""
    stored = settings.get(view, SETTING)
    return msgspec.json.decode(stored, type=dict[str, str]) if stored else {}


def load_retired(view: View) -> set[str]:
    """Return the URLs of the replaced providers whose users retain their remaining time."""
    return msgspec.json.decode(settings.get(view, RETIRED) or b"[]", type=set[str])
