"""The outcome of a prefetch, export or import for one file."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class FileResult:
    """`why` explains a status other than success, or is a warning."""

    path: str
    status: str
    why: str = ""
