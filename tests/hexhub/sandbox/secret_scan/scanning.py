"""Generates fake tokens, and scans files for them."""

from __future__ import annotations

import random

from hexhub.sandbox.secret_scan.rules import RULES
from hexhub.sandbox.secret_scan.search import FileScanner, Match
from tests.hexhub.sandbox.secret_scan.texts import matching

TOKEN = next(rule for rule in RULES if rule.kind == "GitHub token")


def found(**files: bytes) -> tuple[Match, ...]:
    search = FileScanner()
    for name, content in files.items():
        search.scan_file(name, [content])
    return search.finish()


def token(seed: int = 1) -> bytes:
    return matching(TOKEN.pattern, random.Random(seed)).strip().encode()
