"""Describes the public Python API. As a script, prints that of the release on PYTHONPATH."""

import inspect
import json
import re

import cluster
from hexhub import storage


def describe():
    """Map each public name to its kind, and to its parameters if it is callable."""
    exports = {f"cluster.{name}": getattr(cluster, name) for name in cluster.__all__}
    exports |= {
        f"storage.{name}": getattr(storage, name) for name in ("Storage", "Blob", "Spooled")
    }
    api = {}
    for path, value in exports.items():
        api[path] = _describe(value)
        if inspect.isclass(value):
            api |= {
                f"{path}.{name}": _describe(getattr(value, name, None)) for name in _members(value)
            }
    return api


def _members(cls):
    assigned = re.findall(r"self\.(\w+)(?=: | = )", inspect.getsource(cls))
    names = {*dir(cls), *inspect.get_annotations(cls), *assigned}
    return {name for name in names if not name.startswith("_")} | {"__init__"}


def _describe(value):
    if not (inspect.isfunction(value) or inspect.ismethod(value)):
        return ["class" if inspect.isclass(value) else "attribute", []]
    parameters = [
        [each.name, each.kind.name, each.default is not each.empty]
        for each in inspect.signature(value).parameters.values()
    ]
    return ["coroutine" if inspect.iscoroutinefunction(value) else "function", parameters]


if __name__ == "__main__":
    print(json.dumps({"source": cluster.__file__, "api": describe()}))
