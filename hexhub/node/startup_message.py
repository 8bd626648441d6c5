"""What a person who starts a node needs next."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from hexhub import __version__
from hexhub.config import Config
from hexhub.domain import organization_keys, users
from hexhub.http import former_member
from hexhub.hub import Hub
from hexhub.local import private_files
from hexhub.schema import Key


def greet(config: Config, hub: Hub) -> None:
    """Where the hub is, and how it gets its first administrator.

    The link for that goes to a terminal and a file, never to a log.
    """
    path = config.data_dir / "first-run"
    with hub.store.view() as view:
        needs_administrator = not users.administrators(view)
    print(f"HexHub {__version__} runs at {hub.url}")
    if hub.node.former_member:
        print(former_member.MESSAGE)
    elif needs_administrator:
        link = f"{hub.url}/first-run?token={hub.first_run_token}"
        path.unlink(missing_ok=True)
        private_files.create(path, link + "\n")
        print("\nMake the first administrator, within 24 hours:")
        print(f"  {link if sys.stdout.isatty() else f'the link in {path}'}")
        print(f"Then see how to publish and fetch packages:\n  {hub.url}/setup\n")
    else:
        path.unlink(missing_ok=True)
    with hub.store.view() as view:
        tell_narrowed(organization_keys.narrowed(view, hub.now()))
    sys.stdout.flush()


def tell_narrowed(keys: Sequence[Key]) -> None:
    """What to type for each key that an upgrade keeps from administering its organization."""
    if not keys:
        return
    print(
        "\nThese keys of organizations changed members, settings, policies, owners or keys lately,"
        "\nor may have done so by an access token. That takes a permission now. They go on fetching"
        "\nand publishing; to let them do the rest:\n"
    )
    for key in keys:
        print(f"  {organization_keys.grant_command(key)}")
    print(flush=True)
