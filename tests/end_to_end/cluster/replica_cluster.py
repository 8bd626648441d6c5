"""A cluster of real voters and read replicas."""

import json
import shutil

from tests.hexhub import packages
from tests.hexhub.grants import MIX
from tests.support.members import MemberNode, start
from tests.support.polling import until


def package(name, text=""):
    return packages.package(name, text=text, build_tools=["make"])  # or mix would download rebar3


class Cluster:
    """Voters with the private package `inner`."""

    def __init__(self, stack, folder, count, settings):
        self.stack, self.folder = stack, folder
        self.settings = {"HEXHUB_README_PICTURES": "false", "SECRET_SCAN": "off", **settings}
        self.voters = start(folder, count, **self.settings)
        for node in self.voters:
            stack.callback(node.kill)
        self.voters.wait_until_healthy()
        self.voter = self.voters.nodes[0]
        self.voter.create_user("mara")
        self.voter.create_organization("acme", "mara")
        self.key = self.voter.create_key("mara", "api", "repositories")
        self.publish(self.voter, "inner")

    def start_node(self, **settings):
        node = MemberNode(self.folder / "replica1", "replica1", self.settings | settings)
        self.stack.callback(node.kill)
        return node

    def start_replica(self, **settings):
        peers = self.voter.environment["CLUSTER_NODES"]
        node = self.start_node(
            CLUSTER_ROLE="replica", CLUSTERING_ENABLED="true", CLUSTER_NODES=peers, **settings
        )
        until(lambda: node.request("GET", "/health/ready").status == 200, "the replica is ready")
        return node

    def publish(self, node, name):
        node.must_publish(package(name), self.key, "acme")

    def fetch(self, node, name, key=None):
        return node.request("GET", f"/repos/acme/tarballs/{name}-1.0.0.tar", key=key or self.key)

    def restart_voters(self, *, cookie):
        """With another cookie, the voters keep working but refuse the replica's connections."""
        for node in self.voters:
            node.kill()
        for node in self.voters:
            node.environment["COOKIE"] = cookie
            node.start()
        until(lambda: self.voter.request("GET", "/health/ready").status == 200, "a leader")

    def destroy_voters(self):
        for node in self.voters:
            node.kill()
            shutil.rmtree(node.environment["DATA_DIR"])


def exchange(node, key):
    body = {
        "grant_type": "client_credentials",
        "client_id": MIX,
        "client_secret": key,
        "scope": "repositories",
    }
    headers = {"content-type": "application/json"}
    response = node.request(
        "POST", "/api/oauth/token", body=json.dumps(body).encode(), headers=headers
    )
    return f"Bearer {response.json()['access_token']}"
