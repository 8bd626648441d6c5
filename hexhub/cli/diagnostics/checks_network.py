"""`hexhub doctor` network checks: DNS, the signing key, members' ports, S3, SMTP and the upstream."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from email.utils import parsedate_to_datetime
from urllib.parse import urlsplit

from hexhub.cli.common.http_client import create_client
from hexhub.cli.diagnostics.checks_local import now
from hexhub.cli.diagnostics.cluster_state import read_state
from hexhub.cli.framework.node import Failed, Options
from hexhub.config import Config
from hexhub.errors import HubError, Unavailable
from hexhub.formats.configuration import mail_server
from hexhub.monitoring.findings.cluster import REACH, describe_clock, mail_action
from hexhub.monitoring.findings.finding import Finding
from hexhub.runtime.outbound.proxies import proxy_for

DIAL_S = 3.0
BUCKET_S = 25.0
"""Long enough for the SDK's retries of a refused connection, whose diagnosis is more specific."""
MAIL_S = 10.0


def check_dns(config: Config) -> Iterator[Finding]:
    """Check that every configured host name resolves."""
    names = {urlsplit(config.url).hostname or "": f"of {config.url}"}
    if config.docs_host:
        names[config.docs_host.partition(":")[0]] = "of DOCS_HOST"
    if config.cluster_dns_hostname:
        names[config.cluster_dns_hostname] = "of HEXHUB_CLUSTER_DNS_HOSTNAME"
    for member in config.cluster_nodes:
        names[urlsplit(f"//{member}").hostname or ""] = (
            "in HEXHUB_CLUSTER_NODES or HEXHUB_CLUSTER_JOIN"
        )
    for host, whence in names.items():
        try:
            addresses = {item[4][0] for item in socket.getaddrinfo(host, None)}
        except OSError:
            yield Finding("dns", "bad", f"{host} {whence} cannot be resolved", "add it to DNS")
            continue
        yield Finding("dns", "ok", f"{host} resolves to {', '.join(sorted(map(str, addresses)))}")


def check_signing_key(options: Options) -> Iterator[Finding]:
    """Check that SIGNING_KEY_FILE matches the hub's signing key."""
    from hexhub.formats.crypto import signing_key

    if (file := options.config.signing_key_file) is None:
        return
    try:
        seen = options.request("GET", "/public-key")["fingerprint"]
        wanted = signing_key.fingerprint(signing_key.load_private_key(file.read_bytes()))
    except (OSError, HubError, Failed):  # other checks report these
        return
    if wanted != seen:
        message = f"SIGNING_KEY_FILE is {wanted}, which is not the hub's key"
        yield Finding("keys", "bad", message, "unset it: it is only read when a hub is created")


def explain_unreachable(options: Options, finding: Finding) -> Finding:
    """If a finding is an unreachable voter, replace its message with a connection test's result."""
    if (finding.level, finding.fix) == ("bad", REACH):
        with suppress(Failed):
            for member in read_state(options)["members"]:
                if member["name"] in finding.members:
                    return replace(finding, message=_unreachable(member["address"]))
    return finding


def _unreachable(address: str) -> str:
    host, _, port = address.rpartition(":")
    try:
        socket.create_connection((host.strip("[]"), int(port)), DIAL_S).close()
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        return f"unreachable; cannot connect to {address or 'its address'}: {reason}"
    return f"not responding, although {address} accepts connections"


def check_bucket(config: Config) -> Iterator[Finding]:
    """Check bucket permissions by writing, reading and deleting a test object."""
    if config.storage_type == "local":
        return
    from hexhub.node.wiring import components

    try:
        removes_for_good, wrong_region = asyncio.run(_try_bucket(config))
    except (HubError, OSError) as error:
        yield Finding("bucket", "bad", str(error), "see docs/operations/storage.md#troubleshoot-s3")
        return
    yield Finding("bucket", "ok", f"{config.s3_bucket} allows write, read and delete")
    if not removes_for_good:
        yield Finding("bucket", "note", "deleted objects remain readable", components.VERSIONS)
    if wrong_region:
        yield Finding("bucket", "note", "the bucket is in another region", components.REGION)


async def _try_bucket(config: Config) -> tuple[bool, bool]:
    """Probe the bucket. Return whether deletions are permanent, and whether the region is wrong."""
    from hexhub.node.wiring import components
    from hexhub.storage.s3.storage import S3Storage

    storage = await S3Storage.connect(components.bucket_of(config))
    try:
        async with asyncio.timeout(BUCKET_S):
            await storage.check()
        return storage.removes_for_good, storage.connection.wrong_region
    except TimeoutError:
        raise Unavailable(
            f"the bucket {config.s3_bucket} did not respond within {BUCKET_S:.0f} seconds"
        ) from None
    finally:
        await storage.close()


def check_smtp(config: Config) -> Iterator[Finding]:
    """Check the SMTP connection, TLS and credentials without sending an email."""
    if config.smtp_url is None:
        yield Finding("mail", "note", "email is not configured", "set HEXHUB_SMTP_URL")
        return
    server = mail_server.parse(config.smtp_url.reveal())
    failed = asyncio.run(_try_mail(server))
    if failed is None:
        yield Finding("mail", "ok", f"{server.host} is reachable")
    else:
        action = mail_action(failed)
        yield Finding("mail", "bad", f"{server.host}: {failed}", "check HEXHUB_SMTP_URL", action)


async def _try_mail(server: mail_server.MailServer) -> str | None:
    """Connect to the SMTP server and return the error, if any."""
    from hexhub.services.mail.delivery import Connection

    connection = Connection(server, None)
    try:
        async with asyncio.timeout(MAIL_S):
            failure = await connection.open()
    except TimeoutError:
        return f"timed out after {MAIL_S:.0f} seconds"
    finally:
        await connection.close()
    return failure.text if failure else None


def check_upstream(config: Config) -> Iterator[Finding]:
    """Check the upstream's reachability (through any configured proxy), access and clock skew."""
    if not config.upstream_enabled:
        return
    if config.offline:
        yield Finding("upstream", "ok", "not checked: HEXHUB_OFFLINE=true")
        return
    if config.upstream_key_unknown:
        from hexhub.mirror.client.upstream import KEY_COMMAND, KEY_UNKNOWN

        yield Finding("upstream", "bad", f"{config.upstream_url}: {KEY_UNKNOWN}", KEY_COMMAND)
    from aiohttp import ClientError, ClientSSLError  # deferred for startup time

    from hexhub.mirror.client.retries import describe_connection_failure

    host = urlsplit(config.upstream_repo_url).hostname
    before = now()
    try:
        date, refusal, status = asyncio.run(_probe_upstream(config))
    except (ClientError, Failed, OSError, ValueError) as error:
        reason = describe_connection_failure(error) or str(error) or type(error).__name__
        if isinstance(error, ClientSSLError | Failed):
            fix = "set HEXHUB_UPSTREAM_CA_FILE to its CA certificates"
        else:
            fix = "allow it in the firewall, set HTTPS_PROXY, or set HEXHUB_OFFLINE=true"
        yield Finding(
            "upstream", "note", f"{host} cannot be reached ({reason})", fix, cause="upstream_outage"
        )
        return
    fix = "check HEXHUB_UPSTREAM_AUTH_KEY"
    # Another hub responds to a rejected key with 404.
    if status in (401, 403, 404) and config.upstream_repo_url.endswith("/repo"):
        problem = f"{host} did not return its package list ({refusal or f'status {status}'})"
        yield Finding("upstream", "bad" if config.upstream_auth_key else "note", problem, fix)
    elif refusal:
        yield Finding("upstream", "note", f"{host} refused the request ({refusal})", fix)
    elif status == 429 or (status >= 500 and status != 501):  # 501: it lacks only HEAD
        problem, fix = f"{host} returned status {status}", "check the upstream and any proxy"
        yield Finding("upstream", "note", problem, fix, cause="upstream_outage")
    elif status in (401, 403):
        problem = f"{host} returned status {status}"
        yield Finding(
            "upstream", "note", problem, "if packages fail, check any proxy or web filter"
        )
    else:
        yield Finding("upstream", "ok", f"{host} is reachable")
    if date is not None:
        between = before + (now() - before) / 2
        # The Date header is truncated to whole seconds, so add the mean error.
        yield describe_clock(f"of {host}", (date - between).total_seconds() + 0.5)


async def _probe_upstream(config: Config) -> tuple[datetime | None, str, int]:
    """Return the time in the upstream's Date header, any explained refusal, and the status."""
    from hexhub.mirror.client import refusal_messages  # deferred for startup time

    key = config.upstream_auth_key.reveal() if config.upstream_auth_key else None
    url, headers = f"{config.upstream_repo_url}/names", {"Authorization": key} if key else {}
    ca_file = config.upstream_ca_file
    client = create_client("doctor", time_s=DIAL_S, ca_file=ca_file, proxy=proxy_for)
    try:
        async with client.open("HEAD", url, headers=headers) as response:
            text = response.headers.get("Date")
            message = refusal_messages.extract(response.status, response.headers, key)
    finally:
        await client.close()
    found = parsedate_to_datetime(text) if text else None
    refusal = refusal_messages.describe(response.status, message) if message else ""
    return (found if found is None or found.tzinfo else None), refusal, response.status
