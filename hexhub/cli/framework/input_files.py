"""Reads user-supplied input files."""

from __future__ import annotations

import json
from pathlib import Path
from typing import BinaryIO

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.node import Failed
from hexhub.errors import Malformed
from hexhub.formats.text import text_file


def read_text(file: Path) -> str:
    """Read a small text file, detecting its encoding. Raises Failed."""
    try:
        return text_file.decode(file.read_bytes())
    except (Malformed, OSError) as error:
        raise Failed(f"{file}: {error}", ExitCode.USAGE) from None


def read_json_object(file: BinaryIO) -> dict[str, object]:
    """Read a JSON object from a file or standard input. Raises Failed."""
    try:
        found = json.loads(text_file.decode(file.read()))
    except (Malformed, ValueError, RecursionError) as error:
        raise Failed(f"{file.name} is not valid JSON: {error}", ExitCode.INVALID) from None
    if not isinstance(found, dict):
        raise Failed(f"{file.name} must contain a JSON object", ExitCode.INVALID)
    return found
