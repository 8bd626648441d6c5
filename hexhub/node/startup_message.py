"""Prints the startup banner and next steps."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from hexhub import __version__
from hexhub.config import Config
from hexhub.domain.accounts import organization_keys, users
from hexhub.hub import Hub
from hexhub.runtime.local import private_files
from hexhub.schema import Key


def print_banner(config: Config, hub: Hub) -> None:
    """Print the hub's URL and, if needed, how to create the first administrator.

    The first-run link is a secret: it is written to a terminal and a file, never to a log.
    """
    path = config.data_dir / "first-run"
    with hub.store.view() as view:
        needs_administrator = not users.administrators(view)
    print(f"HexHub {__version__} is running at {hub.url}")
    state = hub.state.current
    if target := hub.state.join_target:
        print(f"This node is joining {target}. Check with `hexhub cluster status`.")
    elif not hub.state.is_active:
        limit = "serves only reads" if hub.state.serves_reads else "does not serve clients"
        print(f"This node {limit}: {state.reason}. Next step: {state.next_step}.")
    elif needs_administrator:
        link = f"{hub.url}/first-run?token={hub.first_run_token}"
        path.unlink(missing_ok=True)
        private_files.create(path, link + "\n")
        print("\nCreate the first administrator within 24 hours:")
        print(f"  {link if sys.stdout.isatty() else f'the link in {path}'}")
        print(f"Then see how to publish and fetch packages:\n  {hub.url}/setup\n")
    else:
        path.unlink(missing_ok=True)
    with hub.store.view() as view:
        print_restricted_keys(organization_keys.narrowed_keys(view, hub.now()))
    sys.stdout.flush()


def print_restricted_keys(keys: Sequence[Key]) -> None:
    """Print the grant command for each organization key that lost permissions in an upgrade."""
    if not keys:
        return
    print(
        "\nThese organization keys recently changed members, settings, policies, owners or keys,"
        "\nor may have done so through an access token. That now requires a separate permission."
        "\nThey can still fetch and publish. To grant the permission, run:\n"
    )
    for key in keys:
        print(f"  {organization_keys.grant_command(key)}")
    print(flush=True)
