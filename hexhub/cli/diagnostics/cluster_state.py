"""Reads the cluster state, for `hexhub cluster` and `hexhub doctor`."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.transport import Request
from hexhub.cli.framework.node import Failed, Options


def read_state(options: Options, *, objects: bool = False, probe: bool = False) -> dict[str, Any]:
    """Return the cluster state. The status is ignored, because it is 503 without a quorum."""
    query = {name: "true" for name, is_set in (("objects", objects), ("probe", probe)) if is_set}
    with options.open("GET", "/cluster", query=query or None, check=False) as response:
        value = response.json()
    if not isinstance(value, dict) or "members" not in value:
        if options.is_remote and response.status >= 400:
            raise response.failure()
        raise Failed("the node did not report its state", ExitCode.UNAVAILABLE)
    return value


def read_any_state(options: Options, *, objects: bool = False) -> dict[str, Any]:
    """Return the cluster state, or its public part if a hub without a quorum cannot authenticate.

    Renewing a login is a write, so most logins are unusable during a quorum loss.
    """
    try:
        return read_state(options, objects=objects)
    except Failed as error:
        if not options.is_remote or error.exit_code != ExitCode.UNAVAILABLE:
            raise
        value = None
        request = Request("GET", "/api/cluster/status")
        with suppress(Failed), options.hub_client.connection.open(request) as response:
            value = response.json()
        if not isinstance(value, dict) or value.get("quorum") is not False:
            raise
        if options.node not in (None, value["node"]):
            raise
    click.echo("hexhub: cannot authenticate without a quorum; showing the public status", err=True)
    return value
