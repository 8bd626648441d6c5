"""Show a three-node hub that keeps working without its upstream and its leader.

A static repository is the upstream, in place of hex.pm. All servers listen on free loopback ports,
and store their data in a temporary directory, which is removed at the end. Each step is verified.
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
from scripts.demo_upstream import Upstream
from scripts.sample_packages import pack
from scripts.temporary_hub import StepFailed, reserve_port, wait_for

USER = "demo"
ELECTION_TIMEOUT_S = FILL_TIMEOUT_S = 60
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def create_nodes(root: Path, cleanup: ExitStack, password: str) -> tuple[Upstream, list[Node]]:
    """Return the upstream and the three members."""
    copy_program(root)
    with ExitStack() as held:  # until all are chosen, so that none repeats
        ports = [held.enter_context(reserve_port()) for _ in range(7)]
    upstream = Upstream(root, cleanup, ports.pop())
    members = [
        Node(name, root, cleanup, (ports.pop(), ports.pop()))
        for name in ("node1", "node2", "node3")
    ]
    shared = {
        "HEXHUB_ADMIN_USER": USER,
        "HEXHUB_ADMIN_EMAIL": "demo@example.com",
        "HEXHUB_ADMIN_PASSWORD": password,
        "HEXHUB_URL": members[0].hub.url,
        "HEXHUB_SECRET_KEY_BASE": secrets.token_hex(48),
        "HEXHUB_CLUSTERING_ENABLED": "true",
        "HEXHUB_CLUSTER_NODES": ",".join(each.address for each in members),
        "HEXHUB_UPSTREAM_URL": upstream.url,
        "HEXHUB_UPSTREAM_PUBLIC_KEY_FILE": str(upstream.key_file),
        **upstream.root_settings,
    }
    for each in members:
        each.settings |= shared
    return upstream, members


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


def complete_mirror(members: Sequence[Node]) -> int:
    """Return the number of files once every member has them all. Raises StepFailed."""
    first = members[0]
    first.hub.command("mirror", "complete", "on")

    def count_files() -> int:
        status = json.loads(first.hub.command("mirror", "complete", "status", "--json"))
        is_complete = status["state"] == "complete" and status["stored"] == status["files"]
        return int(status["files"]) if is_complete else 0

    if not (files := wait_for(count_files, FILL_TIMEOUT_S)):
        raise StepFailed(first.hub.command("mirror", "complete", "status"))
    first.hub.command("cluster", "status", "--wait")
    return files


def run_steps(upstream: Upstream, members: Sequence[Node]) -> Iterator[str]:
    """Yield each step's result after verifying it. Raises StepFailed."""
    samples = list(map(pack, ("slugs", "initials", "invoices", "storefront")))
    slugs, initials, invoices, storefront = samples
    first = members[0]
    upstream.build([slugs, initials])
    upstream.start()
    yield "Started an upstream, in place of hex.pm, with the public packages slugs and initials"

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
    yield "Fetched slugs through the mirror; its signature and checksum are valid"

    yield f"Turned on the complete mirror, which holds all {complete_mirror(members)} upstream files"

    upstream.stop()
    yield "Stopped the upstream"

    killed = find_leader(members)
    killed.kill()
    one, other = survivors = [each for each in members if each is not killed]
    yield f"Killed the leader, {killed.name}; {find_leader(survivors).name} took over"

    for node in survivors:
        node.fetch(slugs, key, public_key)
        node.fetch(invoices, key, public_key)
    yield f"Fetched slugs and acme/invoices from {one.name} and {other.name}"

    for node in survivors:
        node.fetch(initials, key, public_key)
    yield "Fetched initials, which nobody requested before the outage"

    one.publish(storefront, key)
    other.fetch(storefront, key, public_key)
    yield f"Published acme/storefront on {one.name}, and fetched it from {other.name}"

    upstream.start()
    start(killed)
    for sample in samples:
        killed.fetch(sample, key, public_key)
    yield f"Restarted the upstream and {killed.name}, which serves all four packages"


def main(arguments: Sequence[str]) -> int:
    """Run the demo. Returns 1 if a step fails, and 130 if one is interrupted."""
    parser = argparse.ArgumentParser(prog="demo.sh", description=__doc__)
    parser.add_argument("--exit", action="store_true", help="exit after the last step")
    options, password, code = parser.parse_args(arguments), secrets.token_hex(8), 130
    for number in SIGNALS:
        signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="hexhub-demo-") as root, ExitStack() as cleanup:
        try:
            upstream, members = create_nodes(Path(root), cleanup, password)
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
