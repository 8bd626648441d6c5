"""Parses the Erlang terms in metadata.config exactly as the Hex client does.

Errors start with the client library's wording: `illegal characters`, `illegal atom`,
`invalid terms` or `not in key-value format`. Hub limits and non-string keys have other messages.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Callable
from typing import Final, TypeVar

from hexhub.errors import Malformed
from hexhub.formats.terms.metadata import normalize
from hexhub.formats.text.quoted import quoted

T = TypeVar("T")

SIZE_MAX = 1_048_576  # bytes
DEPTH_MAX = 64
DIGITS_MAX = 32  # per integer, excluding leading zeros

_ATOMS: Final[dict[str, bool | None]] = {
    "true": True,
    "false": False,
    "undefined": None,
    "nil": None,
    "null": None,
    "none": None,
}
_ENCODINGS: Final = frozenset({"utf8", "utf16", "utf32"})
_BINARIES: Final = frozenset({"binary", "bytes", "bits", "bitstring"})
_TYPES: Final = _ENCODINGS | _BINARIES | {"integer", "float"}
_ENDIANS: Final = frozenset({"big", "little", "native"})
_SIGNS: Final = frozenset({"signed", "unsigned"})
_SPECIFIERS: Final = _TYPES | _ENDIANS | _SIGNS

# One token with its leading whitespace. The `bytes` group matches a whole byte list, which is how
# most non-ASCII text is encoded and would otherwise cost four tokens per character.
_TOKEN = re.compile(
    r"[\0-\x20]*+(?:"
    r"(?P<bytes><<[0-9]{1,3}(?:,[0-9]{1,3})*+>>)"
    r"|(?P<atom>[a-z][A-Za-z0-9_@]*)"
    r"|(?P<integer>[0-9]+)"
    r"|(?P<symbol><<|>>|=>|[#\[\]{},+/.-])"
    r"|(?P<string>\")"
    r"|(?P<quoted>')"
    r"|(?P<illegal>.)"
    r")",
    re.DOTALL,
)
# Mirrors a client bug: a quote after `\` or `\^` never ends a string, even if the `\` is escaped.
_CLOSING = {'"': re.compile(r'(?<!\\)(?<!\\\^)"'), "'": re.compile(r"(?<!\\)(?<!\\\^)'")}
# The rest of a binary after `<<`, when it is one string of printable ASCII without escapes.
_ASCII_BINARY = re.compile(r'"([ !#-\[\]-~]*+)"(?:/utf8)?>>')
_ESCAPE = re.compile(r"\\(?:([0-7]{3})|\^(.)|(.))", re.DOTALL)
_LETTERS = dict(zip("nrtvbfesd", "\n\r\t\v\b\f\x1b\x20\x7f", strict=True))
_ENDS_IN_BACKSLASH = re.compile(r'(?<!\\)(?:\\\\)++"')


UNIQUE_KEYS = frozenset({"name", "version", "requirements"})
"""Keys that must be unique, because two parsers could pick different values.

Other keys may repeat: Hex's test suite sends `description` and `app` as both atom and string keys.
"""


def parse_config(data: bytes, *, unique: bool = False) -> dict[str, object]:
    """Parse and normalize a metadata.config of at most SIZE_MAX bytes. Raises Malformed.

    Binaries become str if they are valid UTF-8, otherwise bytes. true and false become bool, and
    undefined, nil, null and none become None. Tuples, lists and maps become tuple, list and dict.
    The last duplicate key wins. With `unique`, a duplicate of one of UNIQUE_KEYS is an error.
    """
    metadata: dict[str, object] = {}
    for key, value in parse_pairs(data):
        if not isinstance(key, str):
            raise Malformed("metadata keys must be strings")
        if unique and key in metadata and key in UNIQUE_KEYS:
            raise Malformed(f"the key {quoted(key)} appears twice")
        metadata[key] = value
    return normalize(metadata)


def parse_pairs(data: bytes) -> list[tuple[object, object]]:
    """Return the raw key-value pairs of a metadata.config in file order. Raises Malformed."""
    if len(data) > SIZE_MAX:
        raise Malformed("file too big: metadata.config")
    text = _decode(data)
    try:
        forms = _Parser(text).forms()
    except Malformed as error:
        if _ENDS_IN_BACKSLASH.search(text) is None:
            raise
        # `mix hex.build` writes such strings, but no client can parse them.
        raise Malformed(
            f"{error} (Hex clients cannot parse strings that end in a backslash)"
        ) from None
    pairs = [form for form in forms if isinstance(form, tuple) and len(form) == 2]
    if len(pairs) != len(forms):
        raise Malformed("not in key-value format")
    return pairs


def _decode(data: bytes) -> str:
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError:
        return data.decode("latin-1")


class _UnexpectedToken(Exception):
    """An unexpected token. Reported as `invalid terms`, unless the form has an illegal token."""


class _Parser:
    """A recursive descent parser with one token of lookahead.

    A token's kind is its group name in _TOKEN, the symbol itself, or "" at the end of the input.
    """

    def __init__(self, text: str) -> None:
        self._text = text
        self._position = 0
        self._kind = ""
        self._value = ""
        self._swallowed = False  # an unterminated string extended to the file's last quote

    def forms(self) -> list[object]:
        """Parse all top-level terms."""
        forms = []
        self._advance()
        while self._kind:
            try:
                forms.append(self._term(0))
                if self._kind != "." or self._swallowed:
                    raise _UnexpectedToken
            except _UnexpectedToken:
                # The client tokenizes a whole form first, so a later illegal token has priority.
                while self._kind not in (".", ""):
                    self._advance()
                raise Malformed("invalid terms") from None
            self._advance()
        if not forms:
            raise Malformed("invalid terms")
        return forms

    def _advance(self) -> None:
        match = _TOKEN.match(self._text, self._position)
        if match is None:
            self._kind = ""
            return
        kind = match.lastgroup or ""
        self._position = match.end()
        self._value = match[kind]
        match kind:
            case "symbol":
                self._kind = self._value
            case "bytes" | "integer":
                self._kind = kind
            case "atom":
                self._kind = kind
                self._check_atom()
            case "string":
                self._kind = kind
                self._value = self._quoted('"')
            case "quoted":
                self._kind = "atom"
                self._value = self._quoted("'")
                self._check_atom()
            case _:
                raise Malformed(f"illegal characters {quoted(self._value)}")

    def _quoted(self, quote: str) -> str:
        start = self._position
        closing = _CLOSING[quote].search(self._text, start)
        end = closing.start() if closing else self._text.rfind(quote, start)
        if end < 0:
            raise Malformed(f"illegal characters {quoted(self._text[start - 1 :])}")
        self._swallowed |= closing is None
        self._position = end + 1
        body = self._text[start:end]
        return _ESCAPE.sub(_unescape, body) if "\\" in body else body

    def _check_atom(self) -> None:
        # Specifiers are valid only after a slash. `_term` rejects them as values.
        if self._value not in _ATOMS and self._value not in _SPECIFIERS:
            raise Malformed(f"illegal atom {quoted(self._value)}")

    def _take(self, kind: str) -> str:
        if self._kind != kind:
            raise _UnexpectedToken
        value = self._value
        self._advance()
        return value

    def _term(self, depth: int) -> object:
        if depth > DEPTH_MAX:
            raise Malformed(f"nested deeper than {DEPTH_MAX}")
        match self._kind:
            case "bytes" | "<<":
                return _text_or_bytes(self._binary(depth))
            case "string":
                return [ord(character) for character in self._string()]
            case "atom":
                if self._value not in _ATOMS:
                    raise Malformed(f"illegal atom {quoted(self._value)}")
                return _ATOMS[self._take("atom")]
            case "integer" | "+" | "-":
                return self._integer()
            case "[":
                return self._sequence("[", "]", lambda: self._term(depth + 1))
            case "{":
                return tuple(self._sequence("{", "}", lambda: self._term(depth + 1)))
            case "#":
                self._advance()
                return dict(self._sequence("{", "}", lambda: self._association(depth + 1)))
            case _:
                raise _UnexpectedToken

    def _sequence(self, opening: str, closing: str, item: Callable[[], T]) -> list[T]:
        self._take(opening)
        items: list[T] = []
        if self._kind != closing:
            items.append(item())
            while self._kind == ",":
                self._advance()
                items.append(item())
        self._take(closing)
        return items

    def _association(self, depth: int) -> tuple[object, object]:
        key = self._term(depth)
        # Integer keys are rejected because an attacker could choose them to collide in a dict.
        if not isinstance(key, str | bytes | bool | None):
            raise Malformed("map keys must be strings")
        self._take("=>")
        return key, self._term(depth)

    def _string(self) -> str:
        parts = [self._take("string")]
        while self._kind == "string":
            parts.append(self._take("string"))
        return "".join(parts)

    def _integer(self) -> int:
        negative = self._kind == "-"
        if self._kind != "integer":
            self._advance()
        digits = self._take("integer").lstrip("0")
        if len(digits) > DIGITS_MAX:
            raise Malformed(f"an integer of more than {DIGITS_MAX} digits")
        number = int(digits or "0")
        return -number if negative else number

    def _binary(self, depth: int) -> bytes:
        if self._kind == "bytes":
            numbers = self._take("bytes")[2:-2].split(",")
            return bytes([int(number) & 255 for number in numbers])
        if depth < DEPTH_MAX and (plain := _ASCII_BINARY.match(self._text, self._position)):
            # Fast path: clients write almost every key and value in this form.
            self._position = plain.end()
            self._advance()
            return plain[1].encode("ascii")
        return b"".join(self._sequence("<<", ">>", lambda: self._segment(depth + 1)))

    def _segment(self, depth: int) -> bytes:
        if depth > DEPTH_MAX:
            raise Malformed(f"nested deeper than {DEPTH_MAX}")
        match self._kind:
            case "bytes" | "<<":
                nested = self._binary(depth)
                kind, _ = self._specifiers()
                if kind not in _BINARIES:
                    raise _UnexpectedToken
                return nested
            case "string":
                text = self._string()
                kind, endian = self._specifiers()
                return _encode_text(text, kind, endian)
            case "integer" | "+" | "-":
                number = self._integer()
                kind, endian = self._specifiers()
                return _encode_integer(number, kind, endian)
            case _:
                raise _UnexpectedToken

    def _specifiers(self) -> tuple[str, str]:
        """Parse the type and endianness after a slash. Specifiers may repeat but not conflict."""
        given: set[str] = set()
        if self._kind == "/":
            self._advance()
            given.add(self._take("atom"))
            while self._kind == "-":
                self._advance()
                given.add(self._take("atom"))
        kinds, endians = given & _TYPES, given & _ENDIANS
        if given - _SPECIFIERS or max(map(len, (kinds, endians, given & _SIGNS))) > 1:
            raise _UnexpectedToken
        little = endians & {"little", "native"}  # assumes a little-endian client
        return (kinds.pop() if kinds else "", "little" if little else "big")


def _unescape(match: re.Match[str]) -> str:
    octal, control, character = match.groups()
    if octal is not None:
        return chr(int(octal, 8))
    if control is not None:
        return chr(ord(control) & 31)
    if character <= " ":
        return ""
    return _LETTERS.get(character, character)


def _encode_text(text: str, kind: str, endian: str) -> bytes:
    if kind in ("", "integer"):
        return text.encode("ascii") if text.isascii() else bytes([ord(c) & 255 for c in text])
    if kind in _ENCODINGS:
        return _encode_characters(text, kind, endian)
    return b"".join([_encode_integer(ord(character), kind, endian) for character in text])


def _encode_integer(number: int, kind: str, endian: str) -> bytes:
    if kind in ("", "integer"):
        return bytes([number & 255])
    if kind == "float":
        return struct.pack("<d" if endian == "little" else ">d", number)
    if kind in _ENCODINGS and 0 <= number <= 0x10FFFF:
        return _encode_characters(chr(number), kind, endian)
    raise _UnexpectedToken


def _encode_characters(text: str, kind: str, endian: str) -> bytes:
    codec = "utf-8" if kind == "utf8" else f"utf-{kind[3:]}-{endian[0]}e"
    try:
        return text.encode(codec)
    except UnicodeEncodeError:
        raise _UnexpectedToken from None


def _text_or_bytes(data: bytes) -> str | bytes:
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError:
        return data
