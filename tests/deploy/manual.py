"""Reads commands and examples from the manual."""

from __future__ import annotations

import re

from tests.support.node import ROOT


def blocks(page, heading, language="sh"):
    """The code blocks between a heading of a page in docs/ and the next heading."""
    text = (ROOT / "docs" / page).read_text("utf-8")
    (section,) = re.findall(rf"^#+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)", text, re.S | re.M)
    found = re.findall(rf"```{language}\n(.+?)```", section, re.S)
    assert found, f"{page} has no {language} block under {heading}"
    return found
