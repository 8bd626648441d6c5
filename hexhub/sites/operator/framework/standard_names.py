"""Adds the standard name of each deprecated field to an operator response (see `shapes`)."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

import msgspec

Aliases = Mapping[str, "str | Aliases"]
"""Maps a deprecated field to its standard name, or a nested field to its own aliases.

The aliases of an array apply to each item.
"""

ITEMS_PER_SLICE = 500
_SHALLOW = msgspec.json.Decoder(list[msgspec.Raw] | dict[str, msgspec.Raw])


async def add_to_json(document: bytes | msgspec.Raw, aliases: Aliases) -> bytes:
    """Return a JSON object, or an array of objects, with the standard names added.

    A field can be large, such as a job's output, so values stay encoded. Arrays take time slices.
    """
    value = _SHALLOW.decode(document)
    if isinstance(value, list):
        items = []
        for start in range(0, len(value), ITEMS_PER_SLICE):
            await asyncio.sleep(0)
            items += [
                await add_to_json(each, aliases) for each in value[start : start + ITEMS_PER_SLICE]
            ]
        return b"[%b]" % b",".join(items)
    for name, alias in aliases.items():
        if name not in value:
            continue
        if isinstance(alias, str):
            value[alias] = value[name]
        else:
            value[name] = msgspec.Raw(await add_to_json(value[name], alias))
    return msgspec.json.encode(value)
