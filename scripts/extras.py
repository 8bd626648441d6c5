"""Prints the optional dependency group that the current settings require, if any."""

from __future__ import annotations

import os
from pathlib import Path

from hexhub.config import load
from hexhub.errors import CannotStart


def main() -> None:
    try:
        config = load(os.environ, checkout=Path(__file__).resolve().parent.parent)
    except CannotStart:
        return  # `hexhub serve` reports the error
    if config.s3_bucket or config.storage_type != "local":
        print("s3")


if __name__ == "__main__":
    main()
