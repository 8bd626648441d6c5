"""Example package files, and their Git object IDs."""

from __future__ import annotations

from hexhub.formats.git import git_objects

RESERVED = [
    *(".git/config", "a/.GiT/hooks/x", ".git. ./x", "GIT~1/x", ".git::$INDEX_ALLOCATION/x"),
    *("a\\.git\\x", ".g\u200cit/x", "\ufeff.git", ".git\uffff", ".gitmodules", "b/.gitattributes"),
    *("GITMOD~4", "gitatt~1", "gi7eba~9", "gi7d2~10 ", "~1000000"),
]
FILES = dict.fromkeys(
    (".github/x", ".gitignore", "git~2", "g~1", "a.b", "a/b/c", "a0", "é"), b"\r\n"
)


def ids(archive):
    """The IDs of the root tree and the commit."""
    return [id for id, _ in git_objects.pack_entries(archive)][-2:]
