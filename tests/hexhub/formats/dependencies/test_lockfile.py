"""Lock files of mix, rebar3 and Gleam."""

from __future__ import annotations

import re

import pytest
from hypothesis import given, strategies as st

from hexhub.errors import Malformed
from hexhub.formats.dependencies import lockfile
from hexhub.formats.dependencies.lockfile import LockedRelease
from tests.hexhub.formats.dependencies.lock_mutations import GLEAM, MIX, REBAR, A, B, mutations

pytestmark = pytest.mark.extended


def test_a_mix_lock_is_parsed() -> None:
    lock = lockfile.parse("mix.lock", MIX)
    assert lock.releases == (
        LockedRelease("jason", "1.4.1", "hexpm", B, ("decimal",)),
        LockedRelease("leaf_fork", "3.1.4-rc.1+b", "acme", B, ()),
        LockedRelease("old", "0.1.0", "hexpm", None, ()),
        LockedRelease("older", "0.1.0", "hexpm", None),
    )
    assert lock.other == ("patched (git)",)


def test_a_rebar3_lock_is_parsed() -> None:
    lock = lockfile.parse("rebar.lock", REBAR)
    assert lock.releases == (
        LockedRelease("bough", "1.1.0", "hexpm", B),
        LockedRelease("leaf_fork", "3.1.4", "hexpm", A),
    )
    assert lock.other == ("patched (git)",)


def test_a_gleam_manifest_is_parsed() -> None:
    lock = lockfile.parse("manifest.toml", GLEAM)
    assert lock.releases == (LockedRelease("gleam_stdlib", "0.40.0", "hexpm", B, ()),)
    assert lock.other == ("local (local)",)


def test_mix_of_elixir_1_5_and_older() -> None:
    """The first entry stands behind `%{`, and the last one ends in `}}`."""
    text = f"""\
%{{"first": {{:hex, :first, "1.2.0", "{A}", [:mix], [{{:second, "~> 0.3", [hex: :second, optional: false]}}]}},
  "second": {{:hex, :second, "0.3.1", "{A}", [:rebar], []}},
  "third": {{:git, "https://example.org/third.git", "0123abc", []}}}}
"""
    lock = lockfile.parse("mix.lock", text)
    assert lock.releases == (
        LockedRelease("first", "1.2.0", requires=("second",)),
        LockedRelease("second", "0.3.1", requires=()),
    )
    assert lock.other == ("third (git)",)


def test_mix_is_read_by_its_terms_and_not_by_its_lines() -> None:
    wrapped = MIX.replace(", ", ",\n    ").replace("%{\n", "# kept by hand\n%{\n")
    assert lockfile.parse("mix.lock", wrapped) == lockfile.parse("mix.lock", MIX)
    in_one_line = MIX.replace("\n", " ").replace('":', '" =>')
    assert lockfile.parse("mix.lock", in_one_line) == lockfile.parse("mix.lock", MIX)


@pytest.mark.parametrize(
    ("name", "text"), [("mix.lock", MIX), ("rebar.lock", REBAR), ("manifest.toml", GLEAM)]
)
@pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]
)
def test_lock_files_parse_alike_in_every_encoding_and_line_ending(
    name: str, text: str, encoding: str
) -> None:
    for lines in (text, text.replace("\n", "\r\n"), text.replace("\n", "\r")):
        assert lockfile.read(name, lines.encode(encoding)) == lockfile.parse(name, text)


@pytest.mark.parametrize(
    ("name", "data", "message"),
    [
        ("mix.lock", MIX.replace("patched", "gepäck").encode("latin-1"), "line 6 is not UTF-8"),
        (
            "mix.lock",
            b"%{\n<<<<<<< HEAD\n" + MIX.encode()[3:],
            "line 2: an unresolved merge conflict",
        ),
        ("mix.lock", MIX.encode()[:-3], "line 6: unexpected end of file"),
        ("mix.lock", MIX.encode()[:-150], "line 4: unterminated string"),
        ("rebar.lock", REBAR.encode()[:-200], "not a complete mix.lock"),
        ("gleam.toml", b'name = "shop"\nversion = "1.0.0"\n', "Gleam's lock file is manifest.toml"),
        ("settings.toml", b'port = "4000"\n', "no list of packages"),
        ("rebar.config", b"{erl_opts, [debug_info]}.\n", "not a complete mix.lock"),
        ("package-lock.json", b'{"lockfileVersion": 3, "packages": {}}', "not a complete mix.lock"),
        ("mix.lock", b'%{"a": 1}', "invalid entry: a"),
        ("mix.lock", b"%{} => 1", "not a map"),
    ],
)
def test_an_invalid_lock_file_error_states_the_cause(name: str, data: bytes, message: str) -> None:
    with pytest.raises(Malformed, match=re.escape(message)):
        lockfile.read(name, data)


@pytest.mark.parametrize("start", ["", "%{", '[{<<"', "packages = []\n"])
def test_repetitive_input_is_rejected(start):
    """A quadratic parser needs minutes or gigabytes for some of these."""
    for piece in ("\n", "{", '"', " ", "#", "[", '"a": ', "=>", "\\", "a.", '"a" .', "1", '<<"'):
        with pytest.raises(Malformed):
            lockfile.parse("", start + piece * (60_000 // len(piece)) + "\nx.")


@pytest.mark.parametrize(
    "string", ['"#"', "'\"'", '"""a"b""\\"\n""""', "'" * 3 + "\\" + "'" * 4, '"' * 6]
)
def test_no_string_hides_a_long_toml_key(string):
    head = f"packages = []\nx = {{y = {string}, "
    assert lockfile.parse("", head + "a.a = 1}").releases == ()
    with pytest.raises(Malformed, match="more than 8 parts"):
        lockfile.parse("", head + "a." * 20 + "a = 1}")


def test_the_number_of_entries_is_limited(monkeypatch):
    monkeypatch.setattr(lockfile, "ENTRIES_MAX", 4)
    with pytest.raises(Malformed, match="more than 4 dependencies"):
        lockfile.parse("", MIX)


def test_entries_have_their_own_line():
    gleam = '# name = "gleam_stdlib"\n' + GLEAM
    for text, lines in ((MIX, [2, 3, 4, 5]), (REBAR, [2, 3]), (gleam, [3])):
        assert [each.line for each in lockfile.parse("", text).releases] == lines


def test_rebar3_layout_and_comments_make_no_difference():
    spaced = REBAR.replace("{", "{ ").replace(",", " ,\n").replace("<<", "<< ")
    comment = '% {<<"x">>,{pkg,<<"x">>,<<"1.0.0">>},0}\n'
    assert lockfile.parse("", comment + spaced + comment) == lockfile.parse("", REBAR)


def test_a_damaged_checksum_is_rejected():
    for text in (MIX, REBAR, GLEAM):
        with pytest.raises(Malformed, match="64 hexadecimal digits"):
            lockfile.parse("", text.replace(B, "abc").replace(B.upper(), "abc"))


def test_mutated_files_are_parsed_or_rejected():
    parsed = 0
    for text in mutations(seed=1, count=2000):
        try:
            lock = lockfile.parse("", text)
        except Malformed:
            continue
        parsed += 1
        assert all(1 <= each.line <= text.count("\n") + 1 for each in lock.releases)
    assert 0 < parsed < 2000


@pytest.mark.parametrize("text", ["", "\n", "%{\n}\n", "%{}\n", "[].\n"])
def test_an_empty_lock_file_has_no_releases(text: str) -> None:
    assert lockfile.parse("some.lock", text).releases == ()


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("mix.lock", "<html>"),
        ("mix.lock", '%{\n  "jason": System.halt()\n}\n'),
        ("manifest.toml", "packages = 1"),
        ("manifest.toml", "= ="),
        ("manifest.toml", ""),
        ("manifest.toml", "packages = [{ version = 1 }]"),
        ("mix.lock", "%{" + " " * lockfile.SIZE_MAX),
    ],
)
def test_text_that_is_not_a_lock_file_is_malformed(name: str, text: str) -> None:
    with pytest.raises(Malformed):
        lockfile.parse(name, text)


@given(st.sampled_from(["mix.lock", "manifest.toml"]), st.text(max_size=200))
def test_arbitrary_text_is_parsed_or_malformed(name: str, text: str) -> None:
    for prefix in ("", "%{\n", "["):
        try:
            lockfile.parse(name, prefix + text)
        except Malformed:
            continue
