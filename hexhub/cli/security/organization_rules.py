"""Sends the `rules` commands of an organization's administrator to that organization's API."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import AccessDenied
from hexhub.cli.common.transport import Request
from hexhub.cli.framework.node import Failed, Options, quote_segment


def resend(
    options: Options,
    refusal: Failed,
    organization: str | None,
    method: str = "GET",
    rule: str | None = None,
    body: Mapping[str, object] | None = None,
) -> Any:
    """Repeat a request that the admin API refused to an API key. Raises Failed.

    A login is only for hub administrators, so its refusal stands.
    """
    is_denied = refusal.exit_code == ExitCode.PERMISSION_DENIED
    if not (is_denied and options.is_remote and options.hub_client.api_key):
        raise refusal
    explained = AccessDenied(
        f"{str(refusal).rstrip('.')}. An organization's org-admin key can list, add and remove "
        "its deny rules: name the organization, as in acme/core or --repository acme"
    )
    if organization in (None, "", "hexpm"):
        raise explained
    path = f"/api/orgs/{quote_segment(str(organization))}/rules"
    try:  # The list shows whether the key administers the organization, which a 404 does not.
        listed = _send(options, Request("GET", path))
    except Failed as error:
        is_refused = error.exit_code in (ExitCode.NOT_FOUND, ExitCode.PERMISSION_DENIED)
        raise explained if is_refused else error from None
    if method == "GET":
        return listed
    path += "" if rule is None else f"/{quote_segment(rule)}"
    return _send(options, Request(method, path, body=body))


def _send(options: Options, request: Request) -> Any:
    with options.hub_client.open(request) as response:
        response.print_warning()
        if response.status >= 400:
            raise response.failure()
        return response.json() if response.data else None
