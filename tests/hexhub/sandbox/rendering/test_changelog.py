"""Extracting and rendering changelog sections."""

from __future__ import annotations

import pytest

from hexhub.sandbox.rendering import changelog

MARKDOWN = """# Changelog for v1.8

Needs OTP 25.

## Unreleased

* soon

## [v1.8.2] (2026-02-03)

### Deprecated since 1.2.0

* two

```
## 9.9.9
```

## 1.8.1

* one

## 1.8.0-rc.1

* zero

[v1.8.2]: https://example.org/2
"""
UNDERLINED = "News\n====\n\nv2.1.0\n------\n\n- two one\n\nv2.0.0\n------\n\n- two\n"
PLAIN = "2.1.0 (2026-01-01)\n  - two one\n\n2.0.0\n  - two\n"


@pytest.mark.parametrize(
    ("text", "old", "new", "there", "missing"),
    [
        (MARKDOWN, "1.8.1", "1.8.2", "two", ("* one", "soon", "OTP 25")),
        (MARKDOWN, "1.8.0", "1.8.2", "* one", ("zero", "soon")),
        (MARKDOWN, "1.7.0", "1.8.2", "zero", ("soon",)),
        (UNDERLINED, "2.0.0", "2.1.0", "two one", ("- two\n", "News")),
        (PLAIN, "2.0.0", "2.1.0", "two one", ("- two\n",)),
    ],
)
def test_only_the_sections_between_two_versions_are_extracted(
    text: str, old: str, new: str, there: str, missing: tuple[str, ...]
) -> None:
    found = changelog.changes_between(text, old, new, "")
    assert there in found
    for each in missing:
        assert each not in found


def test_a_changelog_without_versions_falls_back_to_added_lines() -> None:
    before = "# News\n\n## Spring\n\n- warm\n"
    after = "# News\n\n## Summer\n\n- hot\n\n## Spring\n\n- warm\n"
    found = changelog.changes_between(after, "1.0.0", "1.1.0", before)
    assert "hot" in found
    assert "warm" not in found


def test_a_downgrade_has_no_changelog_entries() -> None:
    assert changelog.changes_between(MARKDOWN, "1.8.2", "1.8.1", "") == ""
    assert changelog.render(MARKDOWN, "CHANGELOG.md", "/f", "/r", "1.8.2", "1.8.1").html == ""


def test_an_excerpt_retains_its_reference_links() -> None:
    drawn = changelog.render(MARKDOWN, "CHANGELOG.md", "/f", "/r", "1.8.1", "1.8.2")
    assert 'href="https://example.org/2"' in drawn.html
    assert drawn.whole


def test_a_long_changelog_is_truncated_at_a_section_boundary() -> None:
    text = "\n".join(f"## 1.{minor}.0\n\n{'word ' * 500}\n" for minor in range(40, 0, -1))
    drawn = changelog.render(text, "CHANGELOG.md", "/f", "/r")
    assert not drawn.whole
    assert "1.40.0" in drawn.html
    assert ">1.1.0<" not in drawn.html
    assert len(changelog.render("x" * 90_000, "CHANGES", "/f", "/r").html) < 40_000


@pytest.mark.parametrize(
    "unit", ["# 1.0.0\n", "1.0.0\n---\n", "```\n", "[", "\n", "- " * 50 + "\n"]
)
def test_a_large_repetitive_changelog_does_not_hang_the_parser(unit: str) -> None:
    changelog.changes_between(unit * 60_000, "0.1.0", "2.0.0", "")
