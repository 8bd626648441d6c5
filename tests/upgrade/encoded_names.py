"""Lists the names in stored rows and tagged messages. As a script, those of the release on PYTHONPATH.

The list has no module or class name, because those can change.
"""

import importlib
import json

import msgspec
from msgspec import inspect

import hexhub
from hexhub.schema import schema

SAME_RELEASE = "hexhub.http.readers."
"""A node and its reader processes always run the same code."""


def describe():
    importlib.import_module("hexhub.node.app")  # defines every message
    roots = [(f"table {table.name}", table.record) for table in schema]
    for struct in _subclasses(msgspec.Struct):
        module, tag = struct.__module__, struct.__struct_config__.tag
        is_ours = module.startswith(("cluster.", "hexhub.")) and not module.startswith(SAME_RELEASE)
        if is_ours and tag is not None and not struct.__subclasses__():
            roots.append((f"{module.partition('.')[0]} message {tag}", struct))
    return {name for path, struct in roots for name in _names(path, inspect.type_info(struct))}


def _subclasses(base):
    for each in base.__subclasses__():
        yield each
        yield from _subclasses(each)


def _names(path, info):
    yield path
    for position, field in enumerate(getattr(info, "fields", ())):
        name = position if getattr(info, "array_like", False) else field.encode_name
        yield from _names(f"{path}.{name}", field.type)
    contents = [getattr(info, each, None) for each in ("type", "item_type", "value_type")]
    for inner in (*contents, *getattr(info, "types", ()), *getattr(info, "item_types", ())):
        if inner is not None:
            yield from _names(path, inner)


if __name__ == "__main__":
    print(json.dumps({"source": hexhub.__file__, "names": sorted(describe())}))
