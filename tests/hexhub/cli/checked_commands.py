"""Runs commands that must succeed."""

from __future__ import annotations

import json
import re


async def succeed(node, *arguments):
    done = await node("mirror", *arguments, "--json")
    assert done.code == 0, done
    # The hubs run in this process, so their log lines are captured too.
    return json.loads(re.sub(r"(?m)^\d{4}-.*$", "", done.out))
