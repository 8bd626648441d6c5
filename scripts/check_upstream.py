"""Fetch from hex.pm through a temporary hub, with the newest Hex and rebar3, on both routes.

Requires Elixir, Erlang/OTP 25 or later, and curl. The clients are installed in a temporary home.
The hub receives HEXHUB_UPSTREAM_VERIFY, HEXHUB_UPSTREAM_CA_FILE and HTTPS_PROXY, if they are set.
It first verifies the key chain. It also checks the setup, private packages, a blocked package, a rebar3 plugin in a mix project,
`rebar3 hex publish` and `mix hex.publish --wait`. The exit code is 0 only if every check passed,
except for `--wait` before Hex 2.7, and rebar3_hex if another upstream lacks it.
"""

from __future__ import annotations

import argparse
import json
import os
import signal
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from hexhub import __version__, config
from hexhub.cli.server.key_chain_check import check_key_chain
from hexhub.errors import CannotStart
from scripts.temporary_clients import Machine, find_programs, install_clients
from scripts.temporary_hub import INHERITED, StepFailed, TemporaryHub, reserve_port, start_hub
from scripts.upstream_checks import CHECKS, Lab

KEY_CHAIN = ("hub", "key chain")


def describe_failure(error: StepFailed, records: Sequence[Mapping[str, Any]]) -> str:
    """Add the hub's warnings and refused requests, because clients rarely print the cause."""
    lines = [
        f"hub: {json.dumps(each)}"
        for each in records
        if each.get("level") != "info" or str(each.get("status")).startswith(("4", "5"))
    ]
    return "\n".join([str(error), *lines[:10]])


def check_chain(settings: Mapping[str, str]) -> str:
    """Verify the upstream's key chain, which needs no client. Raises StepFailed."""
    with tempfile.TemporaryDirectory(prefix="hexhub-check-") as folder:
        inherited = {name: os.environ[name] for name in INHERITED if os.environ.get(name)}
        try:
            loaded = config.load({**inherited, **settings}, checkout=Path(folder))
        except CannotStart as error:
            raise StepFailed(str(error)) from None
        for each in check_key_chain(loaded):
            return f"passed: {each.message}" if each.level == "ok" else f"FAILED: {each.message}"
    return "skipped: an RSA key verifies this upstream"


def run_checks(
    machine: Machine, hub: TemporaryHub, pem: str | None, results: dict[tuple[str, str], str]
) -> None:
    """Update each of `results`. Raises StepFailed if the remaining checks cannot run."""
    start = len(hub.read_log())
    try:
        versions = install_clients(machine, hub)
    except StepFailed as error:
        reason = describe_failure(error, hub.read_log()[start:])
        raise StepFailed(f"the clients were not installed: {reason}") from None
    print(versions, flush=True)
    lab = Lab(machine, hub, pem, versions)
    for (client, name), check in CHECKS.items():
        start = len(hub.read_log())
        try:
            results[client, name] = check(lab)
        except StepFailed as error:
            results[client, name] = "FAILED"
            reason = describe_failure(error, hub.read_log()[start:])
            print(f"\n{client}, {name}: {reason}", flush=True)


def main() -> int:
    """Run the checks, and print a result for each."""
    parser = argparse.ArgumentParser(prog="check_upstream.sh", description=__doc__)
    parser.add_argument("--upstream", metavar="URL", help="an upstream other than hex.pm")
    parser.add_argument("--public-key", metavar="FILE", type=Path, help="its public key (PEM)")
    parser.add_argument("--root-keys", metavar="FILE", type=Path, help="its root keys (PEM)")
    options = parser.parse_args()
    settings = {}
    if options.root_keys is not None:
        settings["HEXHUB_UPSTREAM_ROOT_KEYS_FILE"] = str(options.root_keys.resolve())
    if options.upstream is not None or options.public_key is not None:
        if not options.upstream or not options.public_key:
            parser.error("specify both --upstream and --public-key")
        settings["HEXHUB_UPSTREAM_URL"] = options.upstream
        settings["HEXHUB_UPSTREAM_PUBLIC_KEY_FILE"] = str(options.public_key.resolve())
    for number in (signal.SIGTERM, signal.SIGHUP):  # stop the hub, as after Ctrl-C
        signal.signal(number, signal.default_int_handler)
    verify = os.environ.get("HEXHUB_UPSTREAM_VERIFY") or "signature"
    upstream = options.upstream or "hex.pm"
    print(f"HexHub {__version__}, mirroring {upstream} (verification: {verify})", flush=True)
    results = dict.fromkeys((KEY_CHAIN, *CHECKS), "NOT RUN")
    try:
        results[KEY_CHAIN] = check_chain(settings)
        print(f"key chain: {results[KEY_CHAIN]}", flush=True)
        path = find_programs()
        with (
            tempfile.TemporaryDirectory(prefix="hexhub-check-") as folder,
            start_hub(Path(folder, "hub"), settings) as hub,
            reserve_port() as closed_port,
        ):
            pem = options.public_key and options.public_key.read_text("utf-8")
            run_checks(Machine(Path(folder), path, closed_port), hub, pem, results)
    except (StepFailed, OSError, KeyboardInterrupt) as error:
        print(f"error: {str(error) or 'interrupted'}", file=sys.stderr)
    print()
    for (client, name), result in results.items():
        print(f"{client:8}{name:15}{result}")
    return 0 if all(each.startswith(("passed", "skipped")) for each in results.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
