"""Lock files for tests, as mix writes them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

Releases = Mapping[str, str | tuple[str, Sequence[str]]]
"""`name` or `repository/name` to a version, perhaps with the packages that it needs."""


def mix_lock(releases: Releases, *more: str, checksum: str | None = None) -> bytes:
    """A `mix.lock` of these releases; `more` are whole lines."""
    lines = [_line(name, *_pair(each), checksum) for name, each in sorted(releases.items())]
    return "".join(["%{\n", *lines, *(f"  {line},\n" for line in more), "}\n"]).encode()


def _pair(each: str | tuple[str, Sequence[str]]) -> tuple[str, Sequence[str]]:
    return (each, ()) if isinstance(each, str) else each


def _line(name: str, version: str, needs: Sequence[str], checksum: str | None) -> str:
    outer = f', "{checksum}"' if checksum else ""
    repository, _, package = name.rpartition("/")
    repo = f"hexpm:{repository}" if repository else "hexpm"
    wanted = ", ".join(
        f'{{:{need}, "~> 1.0", [hex: :{need}, repo: "hexpm", optional: false]}}' for need in needs
    )
    return (
        f'  "{package}": {{:hex, :{package}, "{version}", "{"a" * 64}", [:mix], '
        f'[{wanted}], "{repo}"{outer}}},\n'
    )
