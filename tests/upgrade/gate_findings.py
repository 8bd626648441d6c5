"""Reads the findings of a lock file check."""

from tests.support.locks import mix_lock


def finding_kinds(node, name):
    report = node.request("POST", "/api/check", body=mix_lock({name: "1.0.0"})).json()
    return [reason["kind"] for each in report["findings"] for reason in each["reasons"]]
