"""Checks of `hexhub doctor` over the network: names, the node, other members, bucket, mail server, upstream."""

from __future__ import annotations

import asyncio
import json
import socket
import ssl
import urllib.error
import urllib.request
from collections.abc import Iterator
from datetime import datetime
from email.utils import parsedate_to_datetime
from urllib.parse import urlsplit

from hexhub import trust_store
from hexhub.cli import health
from hexhub.cli.checks_here import Finding, now
from hexhub.cli.cluster_state import read_state
from hexhub.cli.node import Failed, Options
from hexhub.config import Config
from hexhub.errors import HubError
from hexhub.formats import mail_server

DIAL_S = 3.0
MAIL_S = 10.0
SLOW_S = 5
SKEW_NOTE_S, SKEW_BAD_S = 2.0, 30.0
SET_CLOCK = "have the time set by NTP (timedatectl set-ntp true)"


def dns(config: Config) -> Iterator[Finding]:
    """Every host name in the settings."""
    names = {urlsplit(config.url).hostname or "": f"of {config.url}"}
    if config.docs_host:
        names[config.docs_host.partition(":")[0]] = "of DOCS_HOST"
    if config.cluster_dns_hostname:
        names[config.cluster_dns_hostname] = "of CLUSTER_DNS_HOSTNAME"
    for member in config.cluster_nodes:
        names[member.partition("@")[2].partition(":")[0]] = "in CLUSTER_NODES"
    for host, whence in names.items():
        try:
            addresses = {item[4][0] for item in socket.getaddrinfo(host, None)}
        except OSError:
            yield Finding("dns", "bad", f"{host} {whence} cannot be resolved", "add it to DNS")
            continue
        yield Finding("dns", "ok", f"{host} is {', '.join(sorted(map(str, addresses)))}")


def node(options: Options) -> Iterator[Finding]:
    """The health of the node on this machine."""
    try:
        began = now()
        status, body = health.ask(options, "/health")
    except Failed as error:
        yield Finding("node", "bad", str(error), "start it; its log says why it ended")
        return
    taken = (now() - began).total_seconds()
    value = json.loads(body)
    for part, state in value.get("parts", {}).items():
        # the state of the upstream is reported, and never counts as a failure of the node
        level = "ok" if state.get("ok") else "note" if part == "upstream" else "bad"
        words = ", ".join(f"{name} {text}" for name, text in state.items() if name != "ok")
        yield Finding(
            part, level, words or "well", "" if level == "ok" else "docs/operations/README.md"
        )
    yield Finding("node", "ok" if status == 200 else "bad", f"/health answers {status}")
    if taken > SLOW_S:
        yield Finding("node", "note", f"took {taken:.1f} s to answer", "check its load")


def signing(options: Options) -> Iterator[Finding]:
    """The key that the node signs with, compared with SIGNING_KEY_FILE."""
    from hexhub.formats import signing_key

    try:
        seen = options.ask("GET", "/public-key")["fingerprint"]
    except Failed:
        return
    file = options.config.signing_key_file
    yield Finding("keys", "ok", f"the registry is signed by {seen}")
    if file is None:
        return
    try:
        wanted = signing_key.fingerprint(signing_key.load_private_key(file.read_bytes()))
    except (OSError, HubError):
        return
    if wanted != seen:
        said = f"SIGNING_KEY_FILE is {wanted}, which is not the hub's key"
        yield Finding("keys", "bad", said, "unset it: it is read once, before a key exists")


def members(options: Options) -> Iterator[Finding]:
    """Whether each member answers, how far it is behind, and its clock compared with this one."""
    try:
        seen = read_state(options)
        clocks = options.ask("GET", "/cluster/clocks")
    except Failed:
        return
    refused = dict(seen.get("refused", {}))
    for member in seen["members"]:
        name = member["name"]
        if name == seen["node"]:
            continue
        about = f"member {name}"
        if not member["reachable"]:
            refusal = refused.pop(member["address"], None)
            if refusal is None:
                yield Finding(about, "bad", _unreachable(member["address"]), _REACH)
            else:
                yield Finding(about, "bad", f"no link: {refusal}", _REFUSED)
            continue
        said = f"{member['role']}, {member['lag']} entries behind, version {member['version']}"
        yield Finding(about, "ok", said)
        if clocks.get(name) is not None:
            yield _clock(f"of {name}", clocks[name])
    for address, why in refused.items():
        yield Finding(f"node at {address}", "bad", f"no link: {why}", _REFUSED)


_REFUSED = "docs/operations/cluster.md, Messages of a node"
_REACH = "start it, or check CLUSTER_PORT, CLUSTER_ADVERTISE and the network between the nodes"


def _unreachable(address: str) -> str:
    host, _, port = address.rpartition(":")
    try:
        socket.create_connection((host.strip("[]"), int(port)), DIAL_S).close()
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        return f"does not answer; no connection to {address or 'its address'}: {reason}"
    return f"does not answer, but something listens at {address}"


def _clock(whose: str, ahead_s: float) -> Finding:
    off = abs(ahead_s)
    level = "bad" if off > SKEW_BAD_S else "note" if off > SKEW_NOTE_S else "ok"
    way = "ahead of" if ahead_s > 0 else "behind"
    said = (
        f"the clock {whose} is {off:.1f} s {way} ours"
        if off > 0.1
        else f"agrees with the clock {whose}"
    )
    return Finding("clock", level, said, "" if level == "ok" else SET_CLOCK)


def bucket(config: Config) -> Iterator[Finding]:
    """Put a small object into the bucket, read it and delete it, as a node does."""
    if config.storage_type == "local":
        return
    from hexhub.node import components

    try:
        removes_for_good = asyncio.run(_try_bucket(config))
    except (HubError, OSError) as error:
        yield Finding(
            "bucket", "bad", str(error), "see docs/operations/storage.md for the permissions"
        )
        return
    yield Finding("bucket", "ok", f"{config.s3_bucket} can be written, read and deleted from")
    if not removes_for_good:
        yield Finding("bucket", "note", "removed objects stay readable in it", components.VERSIONS)


async def _try_bucket(config: Config) -> bool:
    """Whether deleted objects are gone for good."""
    from hexhub.node import components
    from hexhub.storage.s3 import S3Storage

    storage = await S3Storage.connect(components.bucket_of(config))
    try:
        await storage.check()
        return storage.removes_for_good
    finally:
        await storage.close()


def mail(config: Config) -> Iterator[Finding]:
    """Connect to the mail server, with TLS and credentials as for a mail; none is sent."""
    if config.smtp_url is None:
        yield Finding("mail", "note", "none is sent", "set SMTP_URL (docs/governing.md)")
        return
    server = mail_server.parse(config.smtp_url.reveal())
    failed = asyncio.run(_try_mail(server))
    if failed is None:
        yield Finding("mail", "ok", f"{server.host} answers")
    else:
        yield Finding("mail", "bad", f"{server.host}: {failed}", "see Mail in docs/governing.md")


async def _try_mail(server: mail_server.MailServer) -> str | None:
    """What is wrong."""
    from hexhub.mail.delivery import Connection

    connection = Connection(server, None)
    try:
        async with asyncio.timeout(MAIL_S):
            failure = await connection.open()
    except TimeoutError:
        return f"no answer within {MAIL_S:.0f} seconds"
    finally:
        await connection.close()
    return failure.text if failure else None


def upstream(config: Config) -> Iterator[Finding]:
    """Whether the upstream answers, through the proxies of the environment, and its clock."""
    if not config.upstream_enabled:
        return
    if config.offline:
        yield Finding("upstream", "ok", "not asked: OFFLINE=true")
        return
    if config.upstream_key_unknown:
        from hexhub.repositories.upstream import KEY_LINE, KEY_UNKNOWN

        yield Finding("upstream", "bad", f"{config.upstream_url}: {KEY_UNKNOWN}", KEY_LINE)
    host = urlsplit(config.upstream_repo_url).hostname
    before = now()
    try:
        date = _date_of(config)
    except (OSError, ValueError) as error:
        reason = getattr(error, "reason", None) or error
        if isinstance(reason, ssl.SSLError):
            fix = "set HEXHUB_UPSTREAM_CA_FILE to the certificates of its authority"
        else:
            fix = "allow it in the firewall, set HTTPS_PROXY, or set OFFLINE=true"
        yield Finding("upstream", "note", f"{host} cannot be reached ({reason})", fix)
        return
    yield Finding("upstream", "ok", f"{host} answers")
    if date is not None:
        between = before + (now() - before) / 2
        # its Date has no fractions: half a second is the best guess
        yield _clock(f"of {host}", (date - between).total_seconds() + 0.5)


def _date_of(config: Config) -> datetime | None:
    """The time at the upstream; None when it does not tell."""
    request = urllib.request.Request(config.upstream_repo_url + "/", method="HEAD")
    context = trust_store.client_context(config.upstream_ca_file)
    try:
        with urllib.request.urlopen(request, timeout=DIAL_S, context=context) as answer:
            text = answer.headers.get("Date")
    except urllib.error.HTTPError as error:  # an error status is an answer too
        text = error.headers.get("Date")
        error.close()
    found = parsedate_to_datetime(text) if text else None
    return found if found is None or found.tzinfo else None
