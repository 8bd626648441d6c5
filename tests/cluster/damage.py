"""Damages LMDB files in place, as a failing disk does."""

from pathlib import Path

PAGE = 4096


def state_file(directory: Path) -> Path:
    return directory / "state" / (directory / "state/CURRENT").read_text() / "data.mdb"


def snapshot_file(directory: Path) -> Path:
    return next((directory / "snapshots").glob("*.mdb"))


def offsets(path: Path, text: bytes) -> list[int]:
    """Every occurrence, because free pages hold old copies of a row."""
    content, found = path.read_bytes(), [-1]
    while (at := content.find(text, found[-1] + 1)) >= 0:
        found.append(at)
    assert found[1:], f"{text!r} is not in {path}"
    return found[1:]


def overwrite(path: Path, starts: list[int], content: bytes) -> None:
    with path.open("r+b") as file:
        for start in starts:
            file.seek(start)
            file.write(content)


def zero_pages(path: Path, text: bytes) -> None:
    """Destroy the structure of the pages that contain a text."""
    overwrite(path, [at // PAGE * PAGE for at in offsets(path, text)], bytes(PAGE))


def change_value(path: Path, old: bytes, new: bytes) -> None:
    """Change a stored value, and leave the structure intact."""
    overwrite(path, offsets(path, old), new)
