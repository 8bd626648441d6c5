"""A CI token works once per cluster, and a job key survives a failover."""

from __future__ import annotations

import json

import pytest

from tests.end_to_end.support.rebar3_hex import Rebar3Hex
from tests.support import members
from tests.support.issuer import issuing_beside
from tests.support.packages import rebar3_project, tarball
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster", "application")

HUB = "https://hub.example.org"
TOKEN = "/api/trusted-publishing/token"


def exchange(node, token):
    body = json.dumps({"jwt": token}).encode()
    return node.request("POST", TOKEN, body=body, headers={"content-type": "application/json"})


def test_a_key_survives_leader_failover_and_tokens_cannot_be_replayed(tmp_path):
    nodes = members.start(tmp_path, 3, HEXHUB_URL=HUB)
    try:
        nodes.wait_until_healthy()
        first, second, _ = nodes
        first.create_user("mara")
        first.create_organization("acme", admin="mara")
        with issuing_beside() as issuer:
            first.command("issuer", "add", "ci", issuer.url, "--kind", "github")
            claim = ("--issuer", "ci", "--claim", "repository=acme/core")
            first.command("publisher", "add", "acme/core", *claim)
            token = issuer.sign(HUB, repository="acme/core", repository_id="74")
            key = exchange(first, token).json()["token"]
            assert exchange(second, token).status == 400
        leader = nodes.leader
        leader.kill()
        (other, _) = nodes.others(leader)
        until(lambda: nodes.leader is not leader, "another leader")
        package = tarball("core", "1.0.0", rebar3_project("core", "1.0.0"))
        assert (
            Rebar3Hex(other, key).publish("core", package, organization="acme").reply.status == 201
        )
        leader.start()
        nodes.wait_until_healthy()
        (row,) = json.loads(first.command("publisher", "list", "acme/core", "--json"))
        first.command("publisher", "remove", "acme/core", row["id"])
        for node in nodes:
            newer = tarball("core", "1.1.0", rebar3_project("core", "1.1.0"))
            assert (
                Rebar3Hex(node, key).publish("core", newer, organization="acme").reply.status == 401
            )
    finally:
        nodes.stop()
