"""Selects the voter that fetches a file, the same one for all files of a package."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

from cluster import Member
from hexhub.formats.network import package_affinity


def select(members: Sequence[Member], usable: Sequence[Member], path: str) -> str | None:
    """Prefer the load balancer's choice, which saves forwarding the request.

    Otherwise, rendezvous hashing decides, so a lost member moves only its own packages.
    """
    names = [each.name for each in usable if each.reachable and not each.replica]
    if not names:
        return None
    subject = package_affinity.subject(path)
    if "/" in path:
        voters = (each.name for each in members if not each.replica)
        if (preferred := package_affinity.preferred(subject, voters)) in names:
            return preferred
    return max(names, key=lambda name: hashlib.sha256(f"{name} {subject}".encode()).digest())
