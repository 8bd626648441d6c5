"""The upstream client: proxies, certificates, retries, and connection and size limits."""

from __future__ import annotations

import asyncio
import datetime
import ipaddress
import ssl
from pathlib import Path

import pytest
from aiohttp.web import BaseRequest, Response, StreamResponse
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from hexhub.clock import utc_now
from hexhub.errors import BadUpstreamResponse, NotFound, Unreachable
from hexhub.mirror.client.circuit import FAILURES_MAX
from hexhub.mirror.client.response_body import Fetched
from tests.hexhub.mirror.client.loopback import Handler, serving, upstream_client
from tests.support.clock import ManualClock
from tests.support.polling import eventually


async def _bytes(fetched: Fetched) -> bytes:
    return fetched.read()


async def _hello(request: BaseRequest) -> StreamResponse:
    return Response(text=f"hello {request.raw_path}")


async def test_proxy_environment_variables_are_honored(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with serving(_hello) as proxy:
        monkeypatch.setenv("http_proxy", proxy)
        async with upstream_client("http://upstream.invalid", tmp_path) as upstream:
            body = await upstream.fetch("repo", "names", _bytes, size_max=100)
            assert body == b"hello http://upstream.invalid/names"
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        async with upstream_client(proxy, tmp_path) as upstream:
            assert await upstream.fetch("repo", "names", _bytes, size_max=100) == b"hello /names"


def _certificate(folder: Path) -> tuple[ssl.SSLContext, Path]:
    """A server's context with a certificate of its own making, and the file that vouches for it."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "upstream")])
    now = datetime.datetime.fromtimestamp(utc_now().timestamp(), datetime.UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=1))
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]),
            critical=False,
        )
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, hashes.SHA256())
    )
    both, public = folder / "both.pem", folder / "public.pem"
    public.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
    private = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
    both.write_bytes(private + public.read_bytes())
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(both)
    return context, public


async def test_a_private_ca_is_trusted_only_when_configured(tmp_path: Path) -> None:
    context, ca_file = _certificate(tmp_path)
    async with serving(_hello, context) as url:
        async with upstream_client(url, tmp_path, ca_file=ca_file) as upstream:
            assert await upstream.fetch("repo", "names", _bytes, size_max=100) == b"hello /names"
        async with upstream_client(url, tmp_path, retry_attempts=0) as upstream:
            with pytest.raises(Unreachable):
                await upstream.fetch("repo", "names", _bytes, size_max=100)


async def test_the_connection_limit_is_enforced(tmp_path: Path) -> None:
    now, most = 0, 0

    async def handle(request: BaseRequest) -> StreamResponse:
        nonlocal now, most
        now += 1
        most = max(most, now)
        await eventually(lambda: most >= 3)
        await asyncio.sleep(0.01)
        now -= 1
        return Response(text="x")

    async with serving(handle) as url, upstream_client(url, tmp_path, connections=3) as upstream:
        await asyncio.gather(
            *(upstream.fetch("repo", str(n), _bytes, size_max=100) for n in range(30))
        )
    assert most == 3


async def test_a_body_above_its_bound_is_refused(tmp_path: Path) -> None:
    async def handle(request: BaseRequest) -> StreamResponse:
        return Response(body=bytes(101))

    async with serving(handle) as url, upstream_client(url, tmp_path) as upstream:
        with pytest.raises(BadUpstreamResponse, match="more than 100 bytes"):
            await upstream.fetch("repo", "names", _bytes, size_max=100)


@pytest.mark.parametrize("status", [403, 404, 410])
async def test_object_store_statuses_for_a_missing_key_mean_not_found(
    tmp_path: Path, status: int
) -> None:
    async def handle(request: BaseRequest) -> StreamResponse:
        return Response(status=status)

    async with serving(handle) as url, upstream_client(url, tmp_path) as upstream:
        with pytest.raises(NotFound):
            await upstream.fetch("repo", "packages/x", _bytes, size_max=100)
        assert upstream.circuit.state == "closed"


@pytest.mark.parametrize("status", [201, 204, 304, 400, 418])
async def test_an_unexpected_status_is_a_bad_upstream_response(tmp_path: Path, status: int) -> None:
    async def handle(request: BaseRequest) -> StreamResponse:
        return Response(status=status)

    async with serving(handle) as url, upstream_client(url, tmp_path) as upstream:
        with pytest.raises(BadUpstreamResponse):
            await upstream.fetch("repo", "packages/x", _bytes, size_max=100)


async def test_redirects_are_followed_and_loops_are_rejected(tmp_path: Path) -> None:
    async def handle(request: BaseRequest) -> StreamResponse:
        if request.path == "/there":
            return Response(text="there")
        target = "/there" if request.path == "/here" else request.path
        return Response(status=302, headers={"Location": target})

    async with serving(handle) as url, upstream_client(url, tmp_path) as upstream:
        assert await upstream.fetch("repo", "here", _bytes, size_max=100) == b"there"
        with pytest.raises(BadUpstreamResponse, match="too many redirects"):
            await upstream.fetch("repo", "round", _bytes, size_max=100)


async def test_an_error_does_not_quote_a_signed_redirect(tmp_path: Path) -> None:
    async def handle(request: BaseRequest) -> StreamResponse:
        if request.query:
            assert request.transport is not None
            request.transport.write(b"not HTTP\r\n\r\n")
        return Response(status=302, headers={"Location": "/file?signature=secret"})

    async with serving(handle) as url, upstream_client(url, tmp_path) as upstream:
        with pytest.raises(Unreachable, match="Bad status line") as raised:
            await upstream.fetch("repo", "file", _bytes, size_max=100)
    assert "secret" not in f"{raised.value} {upstream.circuit.last_error}"


async def test_an_unresponsive_upstream_times_out(tmp_path: Path) -> None:
    async def handle(request: BaseRequest) -> StreamResponse:
        await asyncio.sleep(3600)
        return Response()

    async with (
        serving(handle) as url,
        upstream_client(url, tmp_path, timeout_s=0.05, retry_attempts=1) as upstream,
    ):
        with pytest.raises(Unreachable):
            await upstream.fetch("repo", "names", _bytes, size_max=100)
        assert upstream.results["failed"] == 2


async def test_fetches_leave_no_spool_files(tmp_path: Path) -> None:
    async with serving(_hello) as url, upstream_client(url, tmp_path) as upstream:
        await upstream.fetch("repo", "names", _bytes, size_max=100)
        with pytest.raises(BadUpstreamResponse):
            await upstream.fetch("repo", "names", _bytes, size_max=2)
    assert list((tmp_path / "spool").iterdir()) == []


async def test_retries_use_exponential_backoff_with_jitter(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """So that the nodes of many teams do not come back to an upstream in step."""
    pauses: list[list[float]] = []
    real_sleep = asyncio.sleep

    async def sleep(seconds: float) -> None:
        if seconds > 0:
            pauses[-1].append(seconds)
        await real_sleep(0)

    async def fail(request: BaseRequest) -> StreamResponse:
        return Response(status=503)

    async with serving(fail) as url:
        for number in range(8):
            pauses.append([])
            async with upstream_client(url, tmp_path / str(number), retry_attempts=4) as upstream:
                monkeypatch.setattr("hexhub.mirror.client.upstream.asyncio.sleep", sleep)
                with pytest.raises(Unreachable):
                    await upstream.fetch("repo", "x", _bytes, size_max=10)
                monkeypatch.undo()
    for found in pauses:
        assert len(found) == 4
        for number, pause in enumerate(found):
            assert 0.5 <= pause / (0.001 * 2**number) <= 1.0
    assert len({found[0] for found in pauses}) > 1


async def test_the_upstream_key_is_sent_only_to_the_repository_host(
    tmp_path: Path,
) -> None:
    seen: list[tuple[str, str | None]] = []

    def noting(name: str, elsewhere: str | None = None) -> Handler:
        async def handle(request: BaseRequest) -> StreamResponse:
            seen.append((name, request.headers.get("Authorization")))
            if elsewhere and request.path == "/moved":
                return Response(status=302, headers={"Location": elsewhere + "/there"})
            return Response(text="hello")

        return handle

    async with (
        serving(noting("stranger")) as stranger,
        serving(noting("repo", stranger)) as url,
        upstream_client(url, tmp_path, auth_key="Bearer canary") as upstream,
    ):
        upstream.settings.urls["api"] = stranger
        upstream.settings.urls["builds"] = f"{url}/builds"
        await upstream.fetch("repo", "names", _bytes, size_max=100)
        await upstream.fetch("builds", "hex.csv", _bytes, size_max=100)
        await upstream.fetch("api", "packages/x", _bytes, size_max=100)
        await upstream.fetch("repo", "moved", _bytes, size_max=100)
        assert "canary" not in repr(upstream.settings)
    key = "Bearer canary"
    assert seen == [
        ("repo", key),
        ("repo", key),
        ("stranger", None),
        ("repo", key),
        ("stranger", None),
    ]


@pytest.mark.parametrize(
    ("key", "message"), [(None, "requires authentication: set"), ("wrong", "rejected")]
)
async def test_an_upstream_401_names_the_auth_key_setting(
    tmp_path: Path, key: str | None, message: str
) -> None:
    async def handle(request: BaseRequest) -> StreamResponse:
        return Response(status=401)

    async with serving(handle) as url, upstream_client(url, tmp_path, auth_key=key) as upstream:
        with pytest.raises(BadUpstreamResponse, match=f"the upstream {message} UPSTREAM_AUTH_KEY"):
            await upstream.fetch("repo", "names", _bytes, size_max=100)


@pytest.mark.extended
@pytest.mark.parametrize("headers", [{}, {"Retry-After": "120"}], ids=["plain", "retry-after"])
@pytest.mark.parametrize(
    ("status", "prefix", "state"),
    [(503, "/bad", "closed"), (503, "/", "open"), (429, "/bad", "open")],
)
async def test_only_a_failure_of_the_upstream_suspends_other_files(
    tmp_path, headers, status, prefix, state
):
    seen = []

    async def handle(request):
        seen.append(request.path)
        fails = request.path.startswith(prefix)
        return Response(status=status, headers=headers) if fails else Response(text="good")

    clock = ManualClock()
    clock.stop()
    async with (
        serving(handle) as url,
        upstream_client(url, tmp_path, clock, retry_attempts=0) as upstream,
    ):
        for number in list(range(8)) * 8:
            with pytest.raises(Unreachable):
                await upstream.fetch("repo", f"bad{number}", _bytes, size_max=100)
        assert upstream.circuit.state == state
        assert seen.count("/bad0") <= (1 if headers else FAILURES_MAX)
        if state == "closed":
            assert await upstream.fetch("repo", "good", _bytes, size_max=100) == b"good"
        else:
            assert len(seen) <= FAILURES_MAX + 1
