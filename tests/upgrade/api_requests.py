"""Sends API requests to the members of a mixed cluster."""

import json


def send(node, key, method, path, value=None):
    body = None if value is None else json.dumps(value).encode()
    headers = {"content-type": "application/json", "accept": "application/json"}
    response = node.request(method, path, key=key, body=body, headers=headers)
    assert response.status < 300, response.body
    return json.loads(response.body or "null")
