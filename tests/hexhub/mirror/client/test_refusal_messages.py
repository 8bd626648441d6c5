"""An upstream's explanation of a refusal reaches operators as text, and never reaches clients."""

import asyncio

import pytest
from aiohttp.web import Response
from structlog.testing import capture_logs

from hexhub.cli.diagnostics.checks_network import check_upstream
from hexhub.cli.framework.node import Options
from hexhub.errors import HubError
from hexhub.mirror.client import refusal_messages
from tests.hexhub.cli.diagnostics.route_checks import check_upstreams
from tests.hexhub.example_config import configured
from tests.hexhub.mirror.client.loopback import serving, upstream_client
from tests.hexhub.vendors import ENTRY, with_vendor
from tests.support.clock import ManualClock

REASON = "The personal key [redacted] has no access"
refusals = pytest.mark.parametrize("status", [401, 402, 403])


def explain(key):
    return {"x-hex-message": f'"The personal key {key} has no access";level=fatal'}


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        ("unquoted", "unquoted"),
        ('"a\x1b[2K\r\n\u202eb\udcff";level=warn', "a [2K b?"),
        ("Bearer s3-cr3t or s3-cr3t", "Bearer [redacted] or [redacted]"),
        (f"use hex_{'a1' * 20}.", "use [redacted]."),
        ("a " * 147 + "s3-cr3t" + " b" * 2000, "a " * 147 + "[reda…"),
    ],
    ids=["plain", "controls", "own key", "other key", "long"],
)
def test_a_message_becomes_one_bounded_line_without_secrets(header, expected):
    assert refusal_messages.extract(403, {"x-hex-message": header}, "Bearer s3-cr3t") == expected


def test_varying_messages_cannot_flood_the_log():
    clock = ManualClock()
    log = refusal_messages.RefusalLog("oban", clock)
    with capture_logs() as lines:
        for _ in range(2):
            for number in range(100):
                log.record(403, explain(number), None)
            clock.advance(refusal_messages.LOG_INTERVAL_S + 1)
    assert len(lines) == 2 * refusal_messages.LOGGED_MAX


@refusals
async def test_the_public_upstream_is_quoted_in_the_log_and_in_doctor(tmp_path, status):
    async def refuse(request):
        return Response(status=status, headers=explain(request.headers["Authorization"]))

    async with (
        serving(refuse) as url,
        upstream_client(url, tmp_path, auth_key="s3cr3t") as upstream,
    ):
        with capture_logs() as lines:
            for name in ("oak", "elm"):
                with pytest.raises(HubError) as refused:
                    await upstream.fetch("repo", f"packages/{name}", pytest.fail, size_max=1)
                assert "personal" not in str(refused.value)
        assert [(each["status"], each["reason"]) for each in lines] == [(status, REASON)]
        assert REASON in await upstream.probe_access("names", None)
        config = configured({"UPSTREAM_REPO_URL": url, "UPSTREAM_AUTH_KEY": "s3cr3t"})
        findings = await asyncio.to_thread(list, check_upstream(config))
    assert any(f'(status {status}, "{REASON}")' in each.message for each in findings)


@pytest.mark.extended
@refusals
async def test_a_named_upstream_is_quoted_in_doctor_only(tmp_path, upstream_keys, status):
    async with with_vendor(tmp_path, upstream_keys[0]) as world:
        await world.add()
        options = Options(data_dir=world.node.data_dir, config_file=None)
        respond = world.vendor.respond
        for prefix in ("/tarballs/", "/packages/", "/"):
            world.vendor.respond = lambda path, key, prefix=prefix: (
                (status, explain(key), b"") if path.startswith(prefix) else respond(path, key)
            )
            (finding,) = await asyncio.to_thread(list, check_upstreams(options))
            assert finding.level == "bad"
            assert f'(status {status}, "{REASON}")' in finding.message
        response = await world.mara.get(f"/upstreams/oban/{ENTRY}")
        assert response.status >= 400
        assert "personal" not in f"{response.headers} {response.body}"
