"""Scores CVSS vectors. This is the only module that imports the cvss library."""

from __future__ import annotations

from cvss import CVSS3, CVSS4
from cvss.exceptions import CVSSError

VECTOR_LENGTH_MAX = 500


def score(vector: str) -> float | None:
    """Return the base score (0 to 10) of a CVSS 3 or 4 vector, or None for other input."""
    if len(vector) > VECTOR_LENGTH_MAX:
        return None
    kind = CVSS4 if vector.startswith("CVSS:4.0/") else CVSS3
    try:
        return float(kind(vector).base_score)
    except (CVSSError, ValueError, KeyError, ArithmeticError):
        return None


def rating(value: float) -> str:
    """Return the qualitative severity rating that the CVSS specification assigns to a score."""
    if value <= 0:
        return "none"
    return "low" if value < 4 else "medium" if value < 7 else "high" if value < 9 else "critical"
