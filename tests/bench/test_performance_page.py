"""`python -m bench` replaces the tables in the matching sections of the manual."""

from __future__ import annotations

from importlib.util import find_spec
from pathlib import Path

import pytest

from bench.__main__ import SECTIONS, replaced

DOCS = Path(__file__).parents[2] / "docs"
PAGES = (DOCS / "reference" / "performance.md", DOCS / "contributing" / "benchmarks.md")
TABLE = "| a |\n|---|\n| {} |\n"


@pytest.mark.parametrize(("heading", "bench"), [(each[0], each[2]) for each in SECTIONS])
def test_each_measurement_has_its_section(heading: str, bench: str) -> None:
    assert sum(f"\n## {heading}\n" in page.read_text() for page in PAGES) == 1
    assert find_spec(f"bench.{bench.split()[0]}") is not None


@pytest.mark.parametrize(
    ("printed", "wanted"),
    [
        ([3], "Text.\n\n{3}\nMore.\n"),
        ([3, 4], "Text.\n\n{3}\nMore.\n\n{4}"),
        ([3, 4, 5], "Text.\n\n{3}\nMore.\n\n{4}\n{5}"),
    ],
)
def test_new_tables_replace_those_in_the_section(printed: list[int], wanted: str) -> None:
    before = "# Page\n\n## One\n\nText.\n\n{1}\nMore.\n\n{2}\n## Two\n\n{9}"
    after = f"# Page\n\n## One\n\n{wanted}\n## Two\n\n{{9}}"
    tables = {str(number): TABLE.format(number) for number in range(10)}

    def filled(text: str) -> str:
        for number, table in tables.items():
            text = text.replace(f"{{{number}}}", table)
        return text

    text = "\n".join(f"In words.\n\n{tables[str(number)]}" for number in printed)
    assert replaced(filled(before), "One", text) == filled(after)


def test_a_page_without_the_heading_is_unchanged() -> None:
    page = f"# Page\n\n## One\n\n{TABLE.format(1)}"
    assert replaced(page, "Two", TABLE.format(2)) == page
