"""Splits a small `multipart/form-data` body, as browsers send it, into its fields."""

from __future__ import annotations

import re

from hexhub.errors import Malformed

PARTS_MAX = 10
HEADER_SIZE_MAX = 2048
_BOUNDARY = re.compile(r'boundary="?([\w\'()+,./:=?-]{1,70})', re.IGNORECASE)
_NAME = re.compile(rb'; ?name="(\w{1,50})"')


def parse(content_type: str, body: bytes) -> dict[str, str | bytes]:
    """Return text fields as str and files as bytes. Raises Malformed."""
    boundary = _BOUNDARY.search(content_type)
    if boundary is None:
        raise Malformed("the form has no boundary")
    parts = (b"\r\n" + body).split(b"\r\n--" + boundary[1].encode(), PARTS_MAX + 1)
    if not parts[-1].startswith(b"--"):
        raise Malformed(f"the form is truncated or has more than {PARTS_MAX} fields")
    fields: dict[str, str | bytes] = {}
    for part in parts[1:-1]:
        header, separator, value = part.partition(b"\r\n\r\n")
        name = _NAME.search(header) if separator and len(header) <= HEADER_SIZE_MAX else None
        if name is None:
            raise Malformed("a field of the form has no name")
        is_file = b"filename=" in header
        fields[name[1].decode()] = value if is_file else value.decode(errors="replace")
    return fields
