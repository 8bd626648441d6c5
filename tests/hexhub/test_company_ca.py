"""Every outbound client accepts a configured CA that curl accepts, and rejects any other."""

import os
import re
import ssl
from pathlib import Path

import pytest
from aiohttp import web
from botocore.exceptions import SSLError

import hexhub
from hexhub import config
from hexhub.node.background import background_tasks
from hexhub.node.wiring import components
from hexhub.runtime.outbound import trust_store
from hexhub.schema import Delivery
from hexhub.storage.s3 import client as s3_client
from tests.hexhub import hubs
from tests.hexhub.cli.commands import Node
from tests.hexhub.http import certificates
from tests.hexhub.packages import package
from tests.hexhub.services.mail import servers
from tests.hexhub.services.mail.outbox import queue, waiting
from tests.hexhub.services.webhook_delivery.webhook_delivery import added
from tests.support.polling import eventually
from tests.support.receiver import Receiver


class Server:
    """Its CA has no key usage, and basic constraints that are not critical."""

    def __init__(self, folder):
        self.folder, self.requests = folder, 0
        self.authority, *chain = certificates.write_with_authority(folder, "localhost")
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(*chain)

    async def respond(self, request):
        self.requests += 1
        return web.json_response([])


@pytest.fixture
async def server(tmp_path, monkeypatch, aiohttp_raw_server):
    """Python before 3.13 gets that version's defaults."""
    create = ssl.create_default_context

    def strict(*arguments, **options):
        context = create(*arguments, **options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
        return context

    monkeypatch.setattr(ssl, "create_default_context", strict)
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    found = Server(tmp_path)
    listener = await aiohttp_raw_server(found.respond, ssl=found.context)
    found.port, found.url = listener.port, f"https://localhost:{listener.port}"
    return found


def settings(server, ca, **more):
    return config.load({"HEXHUB_UPSTREAM_CA_FILE": ca} | more, checkout=server.folder)


# Each client is built from its settings as in a node, and returns the text of any failure.


async def upstream(server, ca):
    options = {"upstream_enabled": "true", "upstream_retry_delay": "1"}
    options |= {"upstream_url": server.url, "upstream_public_key_file": server.public_key}
    async with hubs.running(server.folder, hexhub_upstream_ca_file=ca, **options) as hub:
        return (await hub.nobody.get("/packages/jason")).body.decode()


async def sso(server, ca):
    issuers = components.open_issuers(loaded := settings(server, ca), hubs.ManualClock().now)
    provider = components.open_provider(loaded, issuers)
    failures = []
    for client in (issuers._client, provider.endpoints._client):
        try:
            await client.get(server.url, 100)
        except OSError as error:
            failures.append(str(error))
        await client.close()
    assert len(failures) in (0, 2)
    return "".join(failures)


async def s3(server, ca):
    place = {"AWS_S3_HOST": "localhost", "AWS_S3_PORT": str(server.port), "S3_BUCKET": "hub"}
    place |= {"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
    bucket = components.bucket_of(settings(server, ca, AWS_S3_PATH_STYLE="true", **place))
    async with s3_client.new_client(bucket, connect_s=60) as client:

        def fail_without_retries(caught_exception, **_):
            if caught_exception:
                raise caught_exception

        client.meta.events.register_first("needs-retry.s3", fail_without_retries)
        try:
            await client.head_bucket(Bucket="hub")
        except SSLError as error:
            return str(error)
    return ""


async def smtp(server, ca):
    async with servers.mail_server(server.context) as mailbox:
        url = f"smtp://localhost:{mailbox.port}?tls=yes&ca={ca}"
        async with hubs.running(server.folder, smtp_url=url) as hub:
            await queue(hub, "mara@example.org")
            server.requests += await hub.hub.sender.send_due()
            return "".join(mail.error for mail in waiting(hub))


async def webhooks(server, ca):
    async with hubs.running(server.folder) as hub:

        def delivery():
            with hub.hub.store.view() as view:
                return next(view.scan(Delivery))

        await hub.organization("acme", mara := await hub.user("mara"))
        await added(hub, Receiver(server.url))
        loaded = settings(server, ca, HEXHUB_HOOK_HOSTS="localhost")
        async with hub.hub.tasks.running([background_tasks._hook_sender(hub.hub, loaded).task()]):
            await mara.publish(package("core"), repository="acme")
            await eventually(lambda: delivery().attempts)
        return str(delivery())


async def admin_command(server, ca, *command):
    arguments = ("--hub", server.url, "--hub-ca-file", ca, *(command or ("org", "list")))
    return (await Node(None, server.folder)(*arguments, HEXHUB_API_KEY="key")).err


async def package_command(server, ca):
    (lock := server.folder / "mix.lock").write_text("%{}")
    return await admin_command(server, ca, "check", str(lock))


async def command_through_an_https_proxy(server, ca):
    arguments = ("--hub", "http://hub.invalid", "--hub-allow-http", "--hub-ca-file", ca)
    environ = {"HEXHUB_API_KEY": "key", "HTTP_PROXY": server.url}
    return (await Node(None, server.folder)(*arguments, "org", "list", **environ)).err


@pytest.mark.extended
@pytest.mark.parametrize("is_right", [True, False], ids=["company-ca", "wrong-ca"])
@pytest.mark.parametrize(
    "client",
    [
        upstream,
        sso,
        s3,
        smtp,
        webhooks,
        admin_command,
        package_command,
        command_through_an_https_proxy,
    ],
)
async def test_a_client_trusts_only_its_configured_ca(server, upstream_keys, client, is_right):
    server.public_key = str(upstream_keys[1])
    (other := server.folder / "other").mkdir()
    wrong, _, _ = certificates.write_with_authority(other, "localhost")
    failure = await client(server, str(server.authority if is_right else wrong))
    is_rejected = bool(
        re.search("certificate.?(verify|error)|verify the certificate", failure, re.I)
    )
    assert (server.requests > 0, is_rejected) == (is_right, not is_right), failure


async def test_only_the_strict_flag_is_cleared(server):
    default, ours = ssl.create_default_context(), trust_store.client_context(None)
    assert default.verify_flags ^ ours.verify_flags == ssl.VERIFY_X509_STRICT
    assert (ours.verify_mode, ours.check_hostname) == (ssl.CERT_REQUIRED, True)


def test_one_function_creates_the_verifying_contexts():
    root = Path(hexhub.__file__).parent
    creation = re.compile(
        r"create_(default|urllib3)_context\(|SSLContext\((?!ssl.PROTOCOL_TLS_SERVER)"
    )
    found = [each for each in root.rglob("*.py") if creation.search(each.read_text())]
    assert found == [Path(trust_store.__file__)]
