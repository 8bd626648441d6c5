"""The schema that every table joins, and the base class of nested values."""

from __future__ import annotations

from typing import dataclass_transform

import msgspec

from cluster import Schema
from hexhub import OLDEST_SUPPORTED

schema = Schema(number=12, oldest_live=11, oldest_live_version=OLDEST_SUPPORTED)

PUBLIC = "hexpm"
"""The name of the public repository. Every other repository is an organization's."""


@dataclass_transform(frozen_default=True, field_specifiers=(msgspec.field,))
class Value(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Base class of values that are nested in a record."""
