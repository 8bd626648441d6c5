"""Separates credentials from placeholders, identifiers and embedded data that match a rule."""

from __future__ import annotations

import math
import re
from collections import Counter
from itertools import pairwise

from hexhub.sandbox.secret_scan.rules import CHOSEN, GENERIC, SYMBOLIC

_VALUE_MAX = 256
"""Bytes of a value that are examined, which bounds the expressions below."""
_PLACEHOLDER = re.compile(
    rb"example|placeholder|change.?me|your[_-]|my[_-]?(?:secret|token|pass|api|key)|xxxx|\.\.\.|\*\*\*|"
    rb"redacted|dummy|insert[_-]|replace|fake[_-]|abcdefgh|12345678|00000000|"
    rb"secret[_-]?(?:key|token)?$|^pass(?:word|wd)?$|^postgres$|^mysql$|^root$|^admin$|^guest$|^test|^user",
    re.IGNORECASE,
)
_VARIABLE = re.compile(
    rb"[A-Z]{1,15}|[A-Z]*_[A-Z_]*|\$+(?:[A-Z0-9_]+|[a-z0-9_]+|[A-Za-z_]+|\([\w.]+\))"
)
_LOCAL_HOST = re.compile(
    rb"@(?:localhost|127\.|0\.0\.0\.0|\[::1\]|host(?:name)?(?![\w.-])|host\.(?:com|docker)\b"
    rb"|[a-z]*\.?example\.)"
)
_SEPARATOR = re.compile(rb"[_./-]+")
_WORD = re.compile(rb"(?:[a-z]{0,16}|[A-Z]{1,12}|[a-z]*+(?:[A-Z][a-z]{2,}+)++)[0-9]{0,3}")
_HEXADECIMAL = re.compile(rb"[0-9a-f-]{32,}|[0-9A-F-]{32,}")
_BASE64 = re.compile(rb"[0-9A-Za-z+/]*")
_WRAPPED_BASE64 = re.compile(rb"[0-9A-Za-z+/]*+(?>\r?\n\r?[0-9A-Za-z+/]{60,}+)*+")
_SYMBOL = re.compile(rb"[^0-9A-Za-z+/_=.!@$%^&*-]")
_SYNTAX = re.compile(
    rb"[#$%{]\{|<%|://|a-z|0-9|^\$[\w-]{1,20}\$|^(?:arn|urn|data):|[a-z]{8}|^/[a-z]{3}"
)
"""Part of a template, URL, regular expression, password hash or word."""
_BLOB = 120
"""Base64 characters around a value that make it part of an embedded file."""


def is_plausible(value: bytes, match: bytes, entropy: float) -> bool:
    """Whether a value could be a real credential. `entropy` is its rule's threshold."""
    value = value[:_VALUE_MAX]
    if _PLACEHOLDER.search(value) or _LOCAL_HOST.search(match) or _VARIABLE.fullmatch(value):
        return False
    if entropy > CHOSEN and _is_identifier(value):
        return False
    if entropy == SYMBOLIC:
        plain = bytes(each for each in value if chr(each).isalnum())
        is_random = len(plain) >= len(value) / 3 and _alternates(plain)
        if not is_random or _SYNTAX.search(value) or not _SYMBOL.search(value):
            return False
    # Short and hexadecimal values cannot reach the generic threshold, however random they are.
    if entropy == GENERIC and (_HEXADECIMAL.fullmatch(value) or _alternates(value)):
        entropy = 3.0
    return _entropy(value) >= entropy


def is_embedded(text: bytes, start: int, end: int) -> bool:
    """Whether `text[start:end]` is a fragment of Base64 data, such as a font or an image."""
    if not _BASE64.fullmatch(text, start, end):
        return False
    sides = (text[max(start - 2 * _BLOB, 0) : start][::-1], text[end : end + 2 * _BLOB])
    around = b"".join(found[0] for side in sides if (found := _WRAPPED_BASE64.match(side)))
    return len(around) >= _BLOB and (b"+" in around or b"/" in around)


def _is_identifier(value: bytes) -> bool:
    """Whether a value consists of words, like a function name, a path or a host name."""
    return len(value) > 12 and all(_WORD.fullmatch(part) for part in _SEPARATOR.split(value))


def _alternates(value: bytes) -> bool:
    """Whether digits and letter cases alternate as they do in a generated token."""
    kinds = [(each.isdigit(), each.isupper()) for each in value.decode("latin-1") if each.isalnum()]
    changes = sum(left != right for left, right in pairwise(kinds))
    return changes >= (0.3 if value.islower() else 0.45) * len(value)


def _entropy(value: bytes) -> float:
    """Shannon entropy in bits per character."""
    size = len(value)
    return -sum(count / size * math.log2(count / size) for count in Counter(value).values())
