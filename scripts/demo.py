"""Show a three-node hub that keeps working without its upstream and its leader.

A fourth node is the upstream, in place of hex.pm. All nodes listen on free loopback ports, and
store their data in a temporary directory, which is removed at the end. Each step is verified.
"""

from __future__ import annotations

import argparse
import json
import secrets
import signal
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path

from scripts.demo_nodes import Node, copy_program
from scripts.sample_packages import pack
from scripts.temporary_hub import StepFailed, reserve_port, wait_for

USER = "demo"
ELECTION_TIMEOUT_S = 60
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def create_nodes(root: Path, cleanup: ExitStack, password: str) -> list[Node]:
    """Return the upstream, and then the three members."""
    copy_program(root)
    with ExitStack() as held:  # until all are chosen, so that none repeats
        ports = [held.enter_context(reserve_port()) for _ in range(8)]
    upstream, *members = nodes = [
        Node(name, root, cleanup, (ports.pop(), ports.pop()))
        for name in ("upstream", "node1", "node2", "node3")
    ]
    administrator = {
        "HEXHUB_ADMIN_USER": USER,
        "HEXHUB_ADMIN_EMAIL": "demo@example.com",
        "HEXHUB_ADMIN_PASSWORD": password,
    }
    upstream.settings |= administrator | {"HEXHUB_UPSTREAM_ENABLED": "false"}
    shared = administrator | {
        "HEXHUB_URL": members[0].hub.url,
        "HEXHUB_SECRET_KEY_BASE": secrets.token_hex(48),
        "HEXHUB_CLUSTERING_ENABLED": "true",
        "HEXHUB_CLUSTER_NODES": ",".join(each.address for each in members),
        "HEXHUB_UPSTREAM_URL": upstream.hub.url,
        "HEXHUB_UPSTREAM_REPO_URL": f"{upstream.hub.url}/repo",
        "HEXHUB_UPSTREAM_PUBLIC_KEY_FILE": str(root / "upstream.pem"),
    }
    for each in members:
        each.settings |= shared
    return nodes


def start(*nodes: Node) -> None:
    """Start the nodes together, and wait until each is ready."""
    for each in nodes:
        each.start()
    for each in nodes:
        each.wait_until_ready()


def find_leader(members: Sequence[Node]) -> Node:
    """Wait until these members agree that one of them leads. Raises StepFailed."""

    def agreed() -> Node | None:
        names = {each.leader() for each in members}
        return next((each for each in members if names == {each.name}), None)

    if (leader := wait_for(agreed, ELECTION_TIMEOUT_S)) is None:
        raise StepFailed("the nodes elected no leader")
    return leader


def create_key(node: Node) -> str:
    """Return a new API key that can fetch and publish."""
    options = ("--user", USER, "--preset", "publish-only", "--json")
    return str(json.loads(node.hub.command("key", "create", "demo", *options))["secret"])


def run_steps(upstream: Node, members: Sequence[Node]) -> Iterator[str]:
    """Yield each step's result after verifying it. Raises StepFailed."""
    slugs, invoices, storefront = samples = list(map(pack, ("slugs", "invoices", "storefront")))
    first = members[0]
    start(upstream)
    upstream.publish(slugs, create_key(upstream))
    key_file = Path(first.settings["HEXHUB_UPSTREAM_PUBLIC_KEY_FILE"])
    key_file.write_bytes(upstream.download("/repo/public_key"))
    yield "Started an upstream, in place of hex.pm, with the public package slugs"

    start(*members)
    yield f"Started three nodes, which elected {find_leader(members).name}"

    first.hub.command("org", "create", invoices.repository, "--admin", USER)
    key, public_key = create_key(first), first.download("/repo/public_key")
    first.publish(invoices, key)
    yield f"Published the private package acme/invoices and its docs on {first.name}"

    for node in members:
        node.fetch(invoices, key, public_key)
    yield "Fetched acme/invoices from each node; none serves it without a key"

    for node in members:
        node.fetch(slugs, key, public_key)
    first.hub.command("cluster", "status", "--wait")
    yield "Fetched slugs through the mirror; its signature and checksum are valid"

    upstream.kill()
    yield "Stopped the upstream"

    killed = find_leader(members)
    killed.kill()
    one, other = survivors = [each for each in members if each is not killed]
    yield f"Killed the leader, {killed.name}; {find_leader(survivors).name} took over"

    for node in survivors:
        node.fetch(slugs, key, public_key)
        node.fetch(invoices, key, public_key)
    yield f"Fetched slugs and acme/invoices from {one.name} and {other.name}"

    one.publish(storefront, key)
    other.fetch(storefront, key, public_key)
    yield f"Published acme/storefront on {one.name}, and fetched it from {other.name}"

    start(upstream, killed)
    for sample in samples:
        killed.fetch(sample, key, public_key)
    yield f"Restarted the upstream and {killed.name}, which serves all three packages"


def main(arguments: Sequence[str]) -> int:
    """Run the demo. Returns 1 if a step fails, and 130 if one is interrupted."""
    parser = argparse.ArgumentParser(prog="demo.sh", description=__doc__)
    parser.add_argument("--exit", action="store_true", help="exit after the last step")
    options, password, code = parser.parse_args(arguments), secrets.token_hex(8), 130
    for number in SIGNALS:
        signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="hexhub-demo-") as root, ExitStack() as cleanup:
        try:
            upstream, *members = create_nodes(Path(root), cleanup, password)
            began = time.monotonic()
            for result in run_steps(upstream, members):
                print(f"ok {time.monotonic() - began:5.2f} s  {result}", flush=True)
                began = time.monotonic()
            code = 0
            if not options.exit:
                print(f"\nSign in at {members[0].hub.url}/login as {USER}, password {password}")
                print("Press Ctrl-C to stop the nodes and delete their data.", flush=True)
                while True:
                    signal.pause()
        except StepFailed as error:
            print(f"FAILED: {error}", file=sys.stderr)
            code = 1
        except KeyboardInterrupt:
            pass
        finally:
            for number in SIGNALS:  # a second Ctrl-C must not interrupt the cleanup
                signal.signal(number, signal.SIG_IGN)
    return code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
