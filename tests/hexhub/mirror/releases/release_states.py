"""Shared data for the tests of release states."""

from pathlib import Path

from tests.hexhub.formats.advisories.osv_records import advisory

MANUAL = Path(__file__).parents[4] / "docs/reference/mirror.md"
VERSION, AGPL = "1.1.0", ["AGPL-3.0-only"]


def imported_advisory(purl):
    affected = {"package": {"ecosystem": "Hex", "purl": purl}, "versions": [VERSION]}
    return advisory(affected=[affected])
