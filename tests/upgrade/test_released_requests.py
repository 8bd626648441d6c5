"""A request that a release's OpenAPI document allowed, and that it accepted, is still accepted.

Each request sets one optional value to null or empty, and is sent to that release and to this code.
"""

import json
import re
from contextlib import contextmanager
from fnmatch import fnmatchcase
from itertools import count
from urllib.parse import urlencode

from tests.hexhub.packages import package
from tests.support.node import ROOT, RunningNode
from tests.upgrade import releases

WIDENED = {
    'POST /import/release private_dependencies=""': "served only hubs and CLIs before 0.4.0",
    'POST /hooks org=""': "sent every organization's events to the URL",
    'POST /import/* repository=""': "imported private data into the public repository",
    'POST /mirror/* upstream=""': "sent a vendor's names to the public upstream, or changed its cache",
    '* /retention/* package=""': "applied to every package of the repository",
    'POST /rules repository=""': "allowed or blocked a public package instead of a private one",
    'POST /rules/remove repository=""': "removed the public repository's rule",
    'POST /sso/move from=""': "trusted the accounts of every earlier issuer",
}
"""The requests that are now refused, with the reason."""
VALUES = {
    "organization": "acme",
    "repository": "acme",
    "package": "core",
    "version": "1.0.0",
    "user": "mara",
    "username": "mara",
    "kind": "deny",
    "permission": {"domain": "repositories"},
    "url": "http://127.0.0.1:1/unused",
}
EMPTY = {"null": None, "string": "", "array": [], "object": {}}


def types_of(schema):
    return [each.get("type") for each in schema.get("anyOf", [schema])]


def variants(operation, unique):
    """Yield a label, a query and a body for each null or empty value that the document allows."""
    content = operation.get("requestBody", {}).get("content", {})
    body = content.get("application/json", {}).get("schema", {})
    fields = [
        ("body", name, schema, name in body["required"])
        for name, schema in body.get("properties", {}).items()
    ] + [
        ("query", each["name"], each["schema"], each.get("required"))
        for each in operation["parameters"]
        if each["in"] == "query"
    ]

    def minimal():
        request, word = {"query": {}, "body": {}}, f"name{next(unique)}"
        values = VALUES | {"email": f"{word}@example.org"}
        for place, name, schema, is_required in fields:
            if is_required or name == "user":  # a key needs an owner
                default = (EMPTY | {"string": word}).get(types_of(schema)[0], 1)
                request[place][name] = values.get(name, default)
        return request

    for place, name, schema, is_required in fields:
        for kind in () if is_required else sorted(EMPTY.keys() & types_of(schema)):
            request = minimal()
            request[place][name] = EMPTY[kind]
            yield f"{name}={json.dumps(EMPTY[kind])}", request["query"], request["body"]


@contextmanager
def admin_api(folder, code):
    folder.mkdir()
    node = RunningNode(folder, {"HEXHUB_README_PICTURES": "false"}, code)
    try:
        node.create_user("mara")
        node.operator("POST", "/users/mara/admin", admin=True)
        node.operator("POST", "/orgs", name="acme", admin="mara")
        key = node.create_key("mara", "api", "admin")
        assert node.publish(package("core", "1.0.0"), key, "acme").status == 201
        yield lambda method, path, body=None: node.request(
            method,
            f"/api/admin{path}",
            key=key,
            body=json.dumps(body).encode() if body else None,
            headers={"content-type": "application/json"} if body else {},
        )
    finally:
        node.stop()


@releases.previous
def test_null_and_empty_optional_values_are_still_accepted(tmp_path, release):
    accepted, refused, unique = set(), {}, count()
    with (
        admin_api(tmp_path / "old", releases.check_out(release)) as old,
        admin_api(tmp_path / "new", ROOT) as new,
    ):
        for pattern, operations in old("GET", "/openapi.json").json()["paths"].items():
            path = re.sub(r"\{(\w+)\}", lambda match: VALUES.get(match[1], "core"), pattern)
            for method, operation in operations.items():
                for label, query, body in variants(operation, unique):
                    case = f"{method.upper()} {pattern} {label}"
                    request = method.upper(), f"{path}?{urlencode(query)}", body
                    before, after = old(*request), new(*request)
                    assert after.status != 500, case
                    if after.status < 300:
                        accepted.add(case)
                    elif after.status in (400, 422) and before.status not in (after.status, 400):
                        refused[case] = before.status, after.body
    assert {"POST /keys permissions=null", 'POST /keys org=""'} <= accepted
    unexplained = {
        case: responses
        for case, responses in refused.items()
        if not any(fnmatchcase(case, listed) for listed in WIDENED)
    }
    assert not unexplained, "\n".join(map(str, unexplained.items()))
