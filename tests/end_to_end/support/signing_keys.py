"""Rotates the signing key of a real node."""

from __future__ import annotations

import json


def rotate(node):
    return json.loads(node.command("signing-key", "rotate", "--yes", "--json"))
