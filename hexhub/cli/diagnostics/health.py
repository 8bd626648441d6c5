"""`hexhub health`: query a node's health endpoints over HTTP."""

from __future__ import annotations

import http.client
import json
import ssl
import time
from dataclasses import replace

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.transport import Request
from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.targets import THIS_MACHINE
from hexhub.cli.framework.units import Duration

TIMEOUT_S = 4.0
RETRY_S = 0.2
PATHS = {"all": "/health", "live": "/health/live", "read": "/health/read", "ready": "/health/ready"}


def request_health(options: Options, path: str) -> tuple[int, bytes]:
    """GET a path on the node or hub and return status and body. Raises Failed if unreachable."""
    if options.target_node is not None:
        value = options.request("GET", "/health/all" if path == PATHS["all"] else path)
        return value["status"], json.dumps(value["body"]).encode()
    if options.is_remote:
        with options.hub_client.connection.open(Request("GET", path)) as remote:
            return remote.status, remote.data
    config, (host, port) = options.config, options.listening
    host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(host, host)
    connection: http.client.HTTPConnection
    if config.tls_cert is not None:
        # The certificate is for the public host name, so it cannot be verified on loopback.
        context = ssl._create_unverified_context()
        connection = http.client.HTTPSConnection(host, port, timeout=TIMEOUT_S, context=context)
    else:
        connection = http.client.HTTPConnection(host, port, timeout=TIMEOUT_S)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read()
    except (OSError, http.client.HTTPException) as error:
        raise Failed(
            f"cannot reach a node on {host}, port {port}: {error}", ExitCode.UNAVAILABLE
        ) from None
    finally:
        connection.close()


def wait_for_health(options: Options, path: str, seconds: float) -> tuple[int, bytes]:
    """As `request_health`, but retry until the status is 200 or the time has passed."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        try:
            status, body = request_health(options, path)
        except Failed as error:
            if error.exit_code != ExitCode.UNAVAILABLE:
                raise
        else:
            if status == 200:
                return status, body
        time.sleep(RETRY_S)
        if not options.is_remote and not (options.local.service or options.local.running):
            options = replace(options)  # select the node again: it registers its port on startup
    return request_health(options, path)


@click.command(cls=Command, target=THIS_MACHINE)
@example("ready")
@example("ready --wait 60")
@click.argument("part", type=click.Choice(sorted(PATHS)), default="all")
@click.option(
    "--wait",
    type=Duration("s", least=0),
    default=0,
    help="Retry for this long, as after a start: seconds, or a duration such as 2m.",
)
@as_json
@click.pass_obj
def health(options: Options, part: str, wait: int, as_json: bool) -> None:
    """Check the health of a node.

    With --hub, checks the node that receives the request, and needs no login. --node needs one.
    Exit code 6: the node is unhealthy or unreachable.
    """
    status, body = wait_for_health(options, PATHS[part], wait)
    try:
        value = json.loads(body)
    except ValueError:  # an empty body, or a proxy's error page
        value = {}
    show(value, as_json, str(value.get("status", status)))
    if status != 200:
        raise Failed(f"{PATHS[part]} returned {status}", ExitCode.UNAVAILABLE)


COMMANDS = (health,)
