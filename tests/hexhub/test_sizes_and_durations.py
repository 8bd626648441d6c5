"""Settings, options, forms and hub.yaml read sizes and durations in the same way."""

from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from hexhub.cli.accounts.key import key_create
from hexhub.cli.diagnostics.health import health
from hexhub.cli.maintenance.cluster import cluster
from hexhub.cli.maintenance.storage import storage
from hexhub.cli.mirroring.mirror import mirror
from hexhub.cli.packages.quota import quota_set
from hexhub.cli.packages.retention import retention
from hexhub.cli.security.rules import rules_cooldown
from hexhub.config import describe, load
from hexhub.domain.operations import mirror_settings
from hexhub.domain.rules import release_rules
from hexhub.errors import CannotStart, Invalid, Malformed
from hexhub.formats.configuration import hub_config_file
from hexhub.schema import Quota, Retention
from tests.hexhub.browser import Browser

M, G, T = 1 << 20, 1 << 30, 1 << 40
HOUR, DAY = 3600, 86_400
REFUSALS = (CannotStart, click.UsageError, Invalid, Malformed)


def configured(name, text):
    return load({f"HEXHUB_{name.upper()}": text}, checkout=Path("/nonexistent"))


def setting(name, text):
    value = getattr(configured(name, text), name)
    return value.total_seconds() if isinstance(value, timedelta) else value


def option(command, flag, text):
    (found,) = (each for each in command.params if flag in each.opts)
    return found.type_cast_value(click.Context(command), text)


class Sent(Exception):
    """Stops a command at its first request, and holds the body."""


class Node:
    def request(self, method, path, *, body):
        raise Sent(body)


def sent(command, arguments, key, text):
    result = CliRunner().invoke(command, [*arguments, text], obj=Node(), standalone_mode=False)
    if not isinstance(result.exception, Sent):
        raise result.exception
    return result.exception.args[0][key]


def mirror_form(name, text):
    return getattr(mirror_settings.parse_form({name: text}, paused=False), name)


def hub_yaml(section, key, text):
    file = hub_config_file.read(f"organizations: {{acme: {{{section}: {{{key}: '{text}'}}}}}}")
    return getattr(getattr(file.organizations["acme"], section), key)


def cooldown(text):
    return int(
        release_rules.build_rule("cooldown", "*", None, text, datetime.fromtimestamp(0, UTC)).value
    )


def settings(names):
    return [partial(setting, name) for name in names.split()]


SIZE_SETTINGS = [
    *settings("log_file_max s3_cache_size replica_cache_size upstream_read_ahead mirror_quota"),
    partial(mirror_form, "quota"),
]
QUOTA_SET = partial(sent, quota_set, ["acme", "--bytes"], "bytes")
QUOTA_YAML = partial(hub_yaml, "quota", "bytes")
EVICT = partial(option, mirror.commands["evict"], "--quota")
SIZES = [*SIZE_SETTINGS, QUOTA_SET, QUOTA_YAML, EVICT]

MILLISECONDS = [
    *settings("upstream_timeout upstream_retry_delay upstream_wait"),
    *(partial(mirror_form, name) for name in ("timeout", "retry_delay", "wait")),
]
SECOND_SETTINGS = settings("replica_expiry replica_max_stale stale_rights oidc_recheck oidc_grace")
SECOND_OPTIONS = [
    partial(option, health, "--wait"),
    partial(option, cluster.commands["status"], "--timeout"),
    partial(option, storage.commands["migration"].commands["start"], "--timeout"),
]
SECONDS = SECOND_SETTINGS + SECOND_OPTIONS
BACKUP_EVERY = partial(setting, "backup_every")
EXPIRES = partial(sent, key_create, ["ci", "--user=mara", "--expires"], "expires_s")
SWEEP = partial(option, storage.commands["sweep"], "--older-than")
KEEP_OPTION = partial(option, retention.commands["set"], "--keep-days")
KEEP_YAML = partial(hub_yaml, "retention", "keep_days")
DAYS = [*settings("scrub_days download_history_days"), KEEP_OPTION, KEEP_YAML]

RELEASED = [
    (SIZES, {"2000000": 2_000_000}),
    (
        [*SIZE_SETTINGS, QUOTA_SET, QUOTA_YAML],
        {"20G": 20 * G, "5m": 5 * M, "2GB": 2 * G, "2gib": 2 * G, "2048K": 2 * M, "1048576B": M},
    ),
    (SIZE_SETTINGS, {"10 GiB": 10 * G, "1048576iB": M}),
    (settings("package_size"), {"32M": 32 * M}),
    ([*settings("mirror_quota"), QUOTA_SET, QUOTA_YAML, EVICT], {"0": 0}),
    (
        [QUOTA_SET, QUOTA_YAML],
        {"20Gi": 20 * G, "1T": T, "5i": 5, "9" * 15: 10**15 - 1, "５K": 5120},
    ),
    ([QUOTA_YAML, KEEP_YAML, partial(hub_yaml, "quota", "packages")], {"1_000": 1000, "1K": 1024}),
    ([*MILLISECONDS, *SECONDS, SWEEP, *DAYS], {"60": 60, "007": 7}),
    ([*SECOND_SETTINGS, *DAYS], {"0": 0}),
    ([*SECOND_SETTINGS, BACKUP_EVERY], {"5m": 300, "5M": 300, "2 H": 2 * HOUR, "7d": 7 * DAY}),
    ([BACKUP_EVERY], {"24": DAY, "8760": 365 * DAY}),
    ([*SECOND_OPTIONS, SWEEP, KEEP_OPTION, EVICT], {"+5": 5, " 5 ": 5, "1_000": 1000}),
    ([SWEEP, KEEP_OPTION], {"-1": -1}),  # the node refuses it, with another exit code
    ([KEEP_YAML], {"90d": 90, "1Kd": 1024}),
    ([EXPIRES], {"": None, "0s": 0, "60s": 60, "5m": 300, "1w": 7 * DAY}),
    ([cooldown], {"0d": 0, "12h": 12 * HOUR, "2w": 14 * DAY, "99999mo": 99_999 * 30 * DAY}),
]
"""What 0.8.0 accepts."""
SHARED = [
    (SIZES, {"20G": 20 * G, "1.5 GiB": 1536 * M, "20Gi": 20 * G, "0.5t": 512 * G}),
    (SIZES, {"1.1G": 11 * G // 10}),
    (settings("mirror_quota s3_cache_size replica_cache_size"), {"2T": 2 * T}),
    (MILLISECONDS, {"60s": 60_000, "1m": 60_000, "250ms": 250, "1.1 s": 1100}),
    (
        [*SECONDS, BACKUP_EVERY, EXPIRES, cooldown],
        {"3600s": HOUR, "60m": HOUR, "1.5 D": 36 * HOUR, "1w": 7 * DAY, "1mo": 30 * DAY},
    ),
    ([SWEEP], {"1w": 168, "120m": 2}),
    (DAYS, {"7d": 7, "1w": 7, "48h": 2, "3mo": 90, "1440m": 1}),
]
INVALID = ["never", "1e3", "1,5h", "-1d", "1h30m", "9" * 5000]
REFUSED = [
    (SIZES, ["0.5", "0.0001K", "-1", "5d"], "bytes"),
    (MILLISECONDS, ["0.5", "0.0001s", "1h"], "a bare number is in milliseconds"),
    (SECONDS, ["500ms", "-1", "1G"], "a bare number is in seconds"),
    ([BACKUP_EVERY, SWEEP], ["30s", "90s"], "a bare number is in hours"),
    ([BACKUP_EVERY], ["0", "8761"], "a bare number is in hours"),
    (DAYS, ["12h", "1.5", "6M", "3m"], "a bare number is in days"),
    ([EXPIRES, cooldown], ["7", "0", "500ms", "60M"], "a unit is required"),
    ([cooldown], ["1m", "100000mo"], "hours"),
]


@pytest.mark.parametrize(("inputs", "values"), RELEASED)
def test_released_values_keep_their_meaning(inputs, values):
    for read in inputs:
        assert {text: read(text) for text in values} == values, read


@pytest.mark.parametrize(("inputs", "values"), SHARED)
def test_every_input_accepts_the_same_units(inputs, values):
    for read in inputs:
        assert {text: read(text) for text in values} == values, read


@pytest.mark.parametrize(("inputs", "texts", "message"), REFUSED)
def test_a_refusal_names_the_unit(inputs, texts, message):
    for read in inputs:
        for text in texts + INVALID:
            with pytest.raises(REFUSALS, match=message):
                read(text)


@pytest.mark.parametrize(("typed", "normalized"), [("1.5d", "36h"), ("60m", "1h"), ("1W", "7d")])
def test_a_cooldown_is_normalized(typed, normalized):
    assert cooldown(sent(rules_cooldown, [], "value", typed)) == cooldown(normalized)
    file = "rules: ['cooldown {0} a* # 60m', {{rule: cooldown {0}, reason: cooldown 60m}}]"
    lines = map(hub_config_file.rule_line, hub_config_file.read(file.format(typed)).rules)
    assert list(lines) == [
        f"cooldown {normalized} a* # 60m",
        f"cooldown {normalized} # cooldown 60m",
    ]


@pytest.mark.parametrize(
    ("name", "typed", "bare"),
    [
        ("backup_every", "1w", "168"),
        ("download_history_days", "1w", "7"),
        ("mirror_quota", "1.5Ki", "1536"),
    ],
)
def test_a_setting_is_displayed_as_a_bare_number(name, typed, bare):
    assert describe(configured(name, typed)) == describe(configured(name, bare))


async def test_the_quota_and_retention_forms_accept_units(hub):
    password = "correct horse battery"
    await hub.organization("acme", await hub.user("root", password=password, admin=True))
    browser = Browser(hub)
    await browser.sign_in("root", password)
    set_quota = partial(browser.send, "/admin/repositories?edit=acme", "/admin/repositories/quota")
    set_retention = partial(
        browser.send,
        "/orgs/acme/publishing",
        "/orgs/acme/publishing/retention",
        act="save",
        keep="5",
        only="all",
    )

    for text, size in {"2": 2 * M, "20Gi": 20 * G, "1.5 GiB": 1536 * M, "500B": 500}.items():
        await set_quota(mebibytes=text)
        with hub.hub.store.view() as view:
            assert view.get(Quota, "acme").bytes == size
    for text, days in {"30": 30, "2w": 14}.items():
        await set_retention(keep_days=text)
        with hub.hub.store.view() as view:
            assert [row.keep_days for row in view.scan(Retention)] == [days]
    for text in ("0.5B", "10737418240"):
        assert "a bare number is in MiB" in (await set_quota(mebibytes=text)).text
    assert "a bare number is in days" in (await set_retention(keep_days="12h")).text
