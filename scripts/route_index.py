"""Generates the CLI's index of operator routes: `python -m scripts.route_index`."""

import json
from dataclasses import fields

from hexhub.cli.remote.route_index import INDEX
from hexhub.formats.network.admin_requests import Behavior
from hexhub.sites import operator
from hexhub.sites.operator.framework.specs import spec_of


def render() -> str:
    lines = []
    for route in sorted(operator.routes(), key=lambda each: (each.pattern, each.method)):
        spec = spec_of(route.handler)
        declared = {each.name: getattr(spec, each.name) for each in fields(Behavior)}
        if Behavior(**declared) != Behavior():
            shown = {name: value for name, value in declared.items() if value}
            value = json.dumps(shown | {"scope": spec.scope.name})
            lines.append(f'  "{route.method} {route.pattern}": {value}')
    return "{\n" + ",\n".join(lines) + "\n}\n"


if __name__ == "__main__":
    INDEX.write_text(render())
