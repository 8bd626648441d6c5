"""Reads the pinned versions in constraints.txt."""

from pathlib import Path

from packaging.requirements import Requirement

ROOT = Path(__file__).resolve().parents[2]
LINES = (ROOT / "constraints.txt").read_text().splitlines()


def for_python(requirements, python):
    """Omit the requirements for other Python versions."""
    return [
        each
        for each in requirements
        if "python" not in str(each.marker) or each.marker.evaluate({"python_full_version": python})
    ]


def pins_for(python):
    pinned = for_python(map(Requirement, LINES), python)
    pins = {each.name: str(each.specifier).removeprefix("==") for each in pinned}
    assert len(pins) == len(pinned)
    return pins
