"""The files and headings that code and documentation refer to exist."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.headings import anchors

pytestmark = pytest.mark.subject("tooling")

ROOT = Path(__file__).resolve().parents[1]
SOURCE = ("*.py", "*.sh", "*.yaml", "*.yml", "*.toml", "Dockerfile")
IN_SOURCE = re.compile(r"(?<![\w/.\"-])((?:docs|cluster|hexhub|k8s)/[\w/.-]*\.md)(?:#([\w-]+))?")
IN_PAGES = re.compile(r"\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]+))?\)")
ABSENT = re.compile(r"\b[\w-]+\.md §|\bdesign §")

if shutil.which("git") is None and os.environ.get("CI") != "true":
    pytest.skip("git is not installed (see ./scripts/test.sh --install)", allow_module_level=True)


def tracked(*patterns: str) -> list[Path]:
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "--", *patterns]
    found = subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout
    return [ROOT / name for name in found.splitlines() if (ROOT / name).is_file()]


def missing(found: Iterator[tuple[Path, str | None]]) -> list[str]:
    """Those of the targets that lead nowhere."""
    return [
        f"{target}#{anchor or ''}"
        for target, anchor in found
        if not target.exists() or (anchor and anchor not in anchors(target))
    ]


@pytest.mark.extended
def test_references_of_the_code_resolve() -> None:
    found = [
        (ROOT / match[1], match[2])
        for file in tracked(*SOURCE)
        for match in IN_SOURCE.finditer(file.read_text("utf-8"))
        if match[2] or not file.is_relative_to(ROOT / "tests")  # packages of tests have docs/, too
    ]
    assert len(found) > 10
    assert missing(iter(found)) == []


@pytest.mark.extended
@pytest.mark.parametrize("page", tracked("*.md"), ids=lambda page: str(page.relative_to(ROOT)))
def test_links_of_a_page_resolve(page: Path) -> None:
    links = IN_PAGES.finditer(page.read_text("utf-8"))
    targets = (
        ((page.parent / match[1]).resolve() if match[1] else page, match[2]) for match in links
    )
    assert missing(targets) == []


def test_every_code_block_declares_its_language() -> None:
    """Lines for a shell are run by tests, which find them by the name `sh`."""
    assert [
        f"{page.relative_to(ROOT)}: {block.splitlines()[1]}"
        for page in tracked("*.md")
        for block in re.findall(r"^ *```.*?^ *```$", page.read_text("utf-8"), flags=re.M | re.S)
        if block.lstrip().startswith("```\n")
    ] == []


@pytest.mark.extended
def test_no_file_refers_to_a_document_outside_the_repository() -> None:
    assert [
        f"{file.relative_to(ROOT)}: {match[0]}"
        for file in tracked(*SOURCE, "*.md")
        for match in ABSENT.finditer(file.read_text("utf-8"))
    ] == []


def test_every_cited_pysyncobj_fault_code_is_documented() -> None:
    design = (ROOT / "cluster/DESIGN.md").read_text("utf-8").partition("## Faults of PySyncObj")[2]
    known = set(
        re.findall(r"\b[CHLMS]\d+\b", " ".join(re.findall(r"^\| ([^|]+) \|", design, re.M)))
    )
    used = {
        code
        for file in tracked("cluster/*.py", "tests/cluster/*.py")
        for code in re.findall(r"\b[CHLMS]\d{1,2}\b", file.read_text("utf-8"))
    }
    assert used
    assert used <= known


def test_the_readme_copies_its_figures_from_the_performance_pages():
    def cells(page, heading, label):
        section = (ROOT / page).read_text().partition(f"## {heading}\n")[2].partition("\n## ")[0]
        return re.search(rf"^\| {label}.*", section, re.M)[0].strip("| ").split(" | ")[1:]

    for client, burst in (("mix", "none"), ("rebar3", "`--rebar3`")):
        for label, case in (("First install", "first install"), ("Cached install", "cached")):
            direct, _, nginx, _, cluster, _ = cells(
                "docs/reference/performance.md",
                "Dependency installation",
                f"{case}: {client}, lock file",
            )
            shown = cells("README.md", "Performance", f"{label}, {client}")
            assert shown == [direct, nginx, cluster]
        measured = cells("docs/contributing/benchmarks.md", "CI stampede", burst)
        shown = cells("README.md", "Performance", f"250 first installs together, {client}")
        assert shown == measured[:3]
