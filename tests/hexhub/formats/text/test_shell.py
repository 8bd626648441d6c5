"""User text in a suggested command reaches the program unchanged."""

import subprocess

import pytest

from hexhub.formats.text.shell import quote_argument
from tests.programs import require

TEXTS = ("ci", "=ls", "=a b", "~", "a?[b]*", "# a", "it's !a", "$HOME:h", "\x1b'!a", "a\\nb", "")


@pytest.mark.release
@pytest.mark.parametrize("shell", [("bash", "--norc"), ("zsh", "-f")], ids=["bash", "zsh"])
def test_an_interactive_shell_preserves_quoted_text(shell, tmp_path, monkeypatch):
    require(shell[0])
    monkeypatch.setenv("HISTFILE", str(tmp_path / "history"))
    script = "".join(f"printf '%s\\n' {quote_argument(text)} >> output\n" for text in TEXTS)
    subprocess.run(
        [*shell, "-i"], input=script, text=True, cwd=tmp_path, check=True, start_new_session=True
    )
    assert (tmp_path / "output").read_text().splitlines() == list(TEXTS)
