"""A reload applies live settings, and reports those that need a restart."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from ipaddress import ip_network
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from hexhub.config import declared, load
from hexhub.errors import CannotStart
from hexhub.hub import Hub
from hexhub.node.reloading import SettingsReloader, apply
from hexhub.runtime.telemetry import logs
from hexhub.sites import web
from hexhub.storage.caches.hybrid import HybridStorage
from hexhub.storage.s3.storage import S3Storage
from tests.hexhub import hubs
from tests.hexhub.mirrors import Pair
from tests.hexhub.packages import package

LOGO = Path(web.__file__).parent / "static/favicon.svg"
PHRASE = "a new long passphrase"

Seen = tuple[str, Callable[[Hub], object], object]

LIVE: dict[str, Seen] = {
    "title": ("Acme", lambda hub: hub.branding.title, "Acme"),
    "logo": (
        str(LOGO),
        lambda hub: hub.branding.logo and hub.branding.logo.body,
        LOGO.read_bytes(),
    ),
    "behind_proxy": (
        "10.0.0.0/8",
        lambda hub: hub.limits.proxies,
        (ip_network("10.0.0.0/8"),),
    ),
    "rate_limits": ("ip=7", lambda hub: hub.limits._limits.ip, 7),
    "registration": ("open", lambda hub: hub.registration_open, True),
    "anonymous_read": ("false", lambda hub: hub.anonymous.reads_mirror, False),
    "admin_api": ("false", lambda hub: hub.access_settings.admin_api, False),
    "admin_networks": (
        "10.0.0.0/8",
        lambda hub: hub.access_settings.admin_networks,
        (ip_network("10.0.0.0/8"),),
    ),
    "basic_auth": ("false", lambda hub: hub.basic_auth, False),
    "require_two_factor": ("true", lambda hub: hub.require_two_factor, True),
    "metrics": ("loopback", lambda hub: hub.access_settings.metrics, "loopback"),
    "dependency_check": ("off", lambda hub: hub.dependency_check, "off"),
    "package_size": ("20000000", lambda hub: hub.package_size, 20_000_000),
    "download_history_days": ("7", lambda hub: hub.access_settings.download_history_days, 7),
    "secret_scan": ("block", lambda hub: hub.access_settings.secret_scan, "block"),
    "smtp_url": (
        "smtp://mail:25",
        lambda hub: (hub.sender.enabled, hub.confirm_addresses),
        (True, True),
    ),
    "smtp_from": ("hub@example.com", lambda hub: str(hub.sender.sender), "hub@example.com"),
    "backup_every": ("3", lambda hub: hub.backups and hub.backups.every, timedelta(hours=3)),
    "backup_keep": ("2", lambda hub: hub.backups and hub.backups.keep, 2),
    "backup_passphrase": (PHRASE, lambda hub: hub.backups and hub.backups.passphrase, PHRASE),
    "upstream_timeout": ("1234", lambda hub: upstream(hub).timeout_s, 1.234),
    "upstream_retry_attempts": ("9", lambda hub: upstream(hub).retry_attempts, 9),
    "upstream_retry_delay": ("77", lambda hub: upstream(hub).retry_delay_s, 0.077),
    "upstream_connections": ("3", lambda hub: upstream(hub).connections, 3),
    "upstream_polling": ("false", lambda hub: upstream(hub).polling, False),
    "upstream_read_ahead": ("0", lambda hub: upstream(hub).read_ahead, 0),
    "upstream_verify": ("rsa", lambda hub: hub.mirror and hub.mirror.trust.mode, "rsa"),
    "upstream_wait": ("4321", lambda hub: upstream(hub).wait_s, 4.321),
    "apply": ("/hub.yaml", lambda hub: hub.config_file.path, Path("/hub.yaml")),
    "apply_prune": ("true", lambda hub: hub.config_file.prune, True),
    "mirror_complete": ("true", lambda hub: upstream(hub).complete, True),
    "mirror_quota": ("5000", lambda hub: hub.mirror and hub.mirror.quota.limit, 5000),
}


def upstream(hub: Hub) -> Any:
    assert hub.mirror is not None
    return hub.mirror.upstream.settings


@pytest.fixture(autouse=True)
def _level() -> Any:
    yield
    logs.set_level("info")


async def test_a_reload_applies_every_live_setting(tmp_path: Path, pair: Pair) -> None:
    folder = {"HEXHUB_BACKUP_DIR": str(tmp_path / "backups")}
    hubs_settings = {name.lower(): text for name, text in folder.items()}
    async with hubs.running(tmp_path / "third", **hubs_settings) as hub:
        for name, (text, seen, expected) in LIVE.items():
            of = pair.hub.hub if "upstream" in name or name.startswith("mirror_") else hub.hub
            assert seen(of) != expected, name
            environ = {f"HEXHUB_{name.upper()}": text, **folder}
            apply(load(environ, checkout=tmp_path), of)
            assert seen(of) == expected, name


def test_every_live_setting_has_a_reload_test() -> None:
    elsewhere = {"local_settings", "log_level", "s3_redirect", "s3_cache_size"}
    elsewhere |= {name.removeprefix("HEXHUB_").lower() for name in PROVIDER}
    assert {name for name, about in declared().items() if about.live} == set(LIVE) | elsewhere


PROVIDER = {
    "HEXHUB_OIDC_ISSUER": "https://login.example.org/",
    "HEXHUB_OIDC_CLIENT_ID": "hub",
    "HEXHUB_OIDC_CLIENT_SECRET": "secret",
    "HEXHUB_OIDC_NAME": "Acme",
    "HEXHUB_OIDC_SCOPES": "email groups",
    "HEXHUB_OIDC_GROUPS_CLAIM": "roles",
    "HEXHUB_OIDC_MISSING_GROUPS": "none",
    "HEXHUB_OIDC_REQUIRED_GROUP": "staff",
    "HEXHUB_OIDC_RECHECK": "2h",
    "HEXHUB_OIDC_OFFLINE_ACCESS": "false",
    "HEXHUB_OIDC_PROMPT_CONSENT": "true",
    "HEXHUB_OIDC_GRACE": "0",
    "HEXHUB_OIDC_SCIM_CLAIM": "oid",
    "HEXHUB_PASSWORD_SIGN_IN": "false",
}


async def test_a_reload_enables_and_disables_sso(hub: hubs.TestHub, tmp_path: Path) -> None:
    apply(load(PROVIDER, checkout=tmp_path), hub.hub)
    found = hub.hub.auth.sso.settings
    assert found is not None
    assert (found.issuer, found.client_id) == ("https://login.example.org/", "hub")
    assert (found.client_secret, found.name) == ("secret", "Acme")
    assert found.scopes == ("openid", "email", "groups")
    assert (found.groups_claim, found.required_group) == ("roles", "staff")
    assert found.missing_groups == "none"
    assert (found.recheck, found.grace) == (timedelta(hours=2), timedelta())
    assert "secret" not in repr(found)
    assert not found.offline_access
    assert found.scim_claim == "oid"
    assert not hub.hub.password_sign_in
    apply(load({}, checkout=tmp_path), hub.hub)
    assert hub.hub.auth.sso.settings is None


def test_incomplete_sign_in_settings_are_rejected(tmp_path: Path) -> None:
    with pytest.raises(CannotStart, match="must be set together"):
        load({"HEXHUB_OIDC_ISSUER": "https://login.example.org"}, checkout=tmp_path)
    with pytest.raises(CannotStart, match="no user can sign in"):
        load({"PASSWORD_SIGN_IN": "false"}, checkout=tmp_path)


async def test_a_reload_applies_s3_redirect_and_cache_size(
    hub: hubs.TestHub, tmp_path: Path
) -> None:
    bucket = S3Storage.__new__(S3Storage)
    hybrid = HybridStorage.__new__(HybridStorage)
    hybrid.bucket = bucket
    environ = {"S3_REDIRECT": "true", "HEXHUB_S3_CACHE_SIZE": "2000000"}
    fake = cast(Hub, SimpleNamespace(**(vars(hub.hub) | {"storage": hybrid})))
    apply(load(environ, checkout=tmp_path), fake)
    assert bucket.redirects
    assert hybrid.size_max == 2_000_000


async def test_disabling_anonymous_read_invalidates_cached_responses(
    tmp_path: Path,
) -> None:
    async with hubs.running(tmp_path) as hub:
        mara = await hub.user("mara")
        assert (await mara.publish(package("decimal"))).status == 201
        assert (await hub.nobody.get("/packages/decimal")).status == 200
        assert (await hub.nobody.get("/packages/decimal")).status == 200
        apply(load({"ANONYMOUS_READ": "false"}, checkout=tmp_path), hub.hub)
        assert (await hub.nobody.get("/packages/decimal")).status == 404
        assert (await mara.get("/packages/decimal")).status == 200


async def test_settings_that_need_a_restart_are_reported_and_not_applied(tmp_path: Path) -> None:
    environ = {"REGISTRATION": "closed", "PORT": "4000"}
    reloading = SettingsReloader(
        load(environ, checkout=tmp_path), lambda: load(environ, checkout=tmp_path)
    )
    assert (await reloading.reload()).changed == []
    environ |= {"REGISTRATION": "open", "PORT": "4001", "HEXHUB_LOG_LEVEL": "error"}
    reloaded = await reloading.reload()
    assert set(reloaded.changed) == {"REGISTRATION", "HEXHUB_LOG_LEVEL"}
    assert logs._Level.least == logs.LEVELS["error"]
    # CLUSTER_PORT follows from PORT, and HEXHUB_URL too.
    assert set(reloaded.needs_restart) == {"PORT", "CLUSTER_PORT", "HEXHUB_URL"}
    assert (reloading.config.registration, reloading.config.port) == ("open", 4000)
    assert (await reloading.reload()).changed == []


async def test_a_reload_with_invalid_settings_changes_nothing(tmp_path: Path) -> None:
    environ = {"HEXHUB_HOST": "0.0.0.0", "BEHIND_PROXY": "10.0.0.1"}
    before = load(environ, checkout=tmp_path)
    reloading = SettingsReloader(before, lambda: load(environ, checkout=tmp_path))
    environ |= {"REGISTRATION": "open", "RATE_LIMITS": "many"}
    with pytest.raises(CannotStart, match="RATE_LIMITS"):
        await reloading.reload()
    environ |= {"RATE_LIMITS": "true", "BEHIND_PROXY": ""}
    with pytest.raises(CannotStart, match="sent unencrypted"):
        await reloading.reload()
    assert reloading.config == before


async def test_a_single_node_digests_its_files_once(hub: hubs.TestHub, tmp_path: Path) -> None:
    logo, settings = tmp_path / "logo.svg", hub.hub.settings
    logo.write_text("<svg/>")
    apply(load({"HEXHUB_LOGO": str(logo)}, checkout=tmp_path), hub.hub)
    await settings.task().step()
    before = settings.published()
    assert before.rows[settings.member].values["HEXHUB_LOGO"].text.startswith("digest")
    logo.write_text("<svg></svg>")
    hub.clock.advance(3600)
    await settings.task().step()
    assert settings.published() == before


async def test_only_a_node_without_peers_needs_a_restart_for_a_new_list(hub, tmp_path, monkeypatch):
    old, new = (
        load({"CLUSTER_JOIN": listed, "UPSTREAM_ENABLED": "false"}, checkout=tmp_path)
        for listed in ("b@127.0.0.2", "a@127.0.0.1,b@127.0.0.2,c@127.0.0.3")
    )
    reloading = SettingsReloader(old, lambda: new)
    reloading.hub = hub.hub
    assert "CLUSTER_JOIN" in (await reloading.reload()).needs_restart
    members = hub.hub.node.members() * 2
    with monkeypatch.context() as patch:
        patch.setattr(hub.hub.node, "members", lambda: members)
        assert (await reloading.reload()).needs_restart == []
