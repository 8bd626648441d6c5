"""Decides where and when the tasks run that contact other systems for the whole hub."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial

from hexhub.derived import assignment
from hexhub.domain.operations import copied_hubs
from hexhub.domain.operations.member_settings import Published, derive_effective
from hexhub.formats.configuration.strictness import REQUIRED_GROUP
from hexhub.health.reports import EMAIL, SSO, UPSTREAM
from hexhub.hub import Hub
from hexhub.runtime.task_runner import Task
from hexhub.schema import LocalValue
from hexhub.services.sso import sso_rechecks

Values = Mapping[str, LocalValue]


def email_task(hub: Hub) -> Task:
    """Send email from a voter that has a mail server. A stale hub only queues it."""

    def is_assigned() -> bool:
        return _may_notify(hub) and _is_assigned(hub, EMAIL, _has_mail_server)

    return replace(
        hub.sender.task(), step=partial(hub.sender.send_due, is_assigned), is_assigned=is_assigned
    )


def may_send_outage_email(hub: Hub) -> bool:
    """Like the queue's sender. Without a quorum, no member is assigned, so each sends its own."""
    if not (hub.state.allows(hub.sender.task()) and _may_notify(hub)):
        return False
    return not hub.node.status().quorum or _is_assigned(hub, EMAIL, _has_mail_server)


def _has_mail_server(values: Values) -> bool:
    return bool(values["SMTP_URL"].text)


def assign_webhooks(hub: Hub, task: Task) -> Task:
    """Deliver webhooks from the leader. A stale hub only queues them."""
    return replace(task, is_assigned=lambda: hub.node.leading and _may_notify(hub))


def assign_advisories(hub: Hub, task: Task) -> Task:
    """Import advisories on a voter that has their URL and may download."""

    def is_configured(values: Values) -> bool:
        return bool(values["HEXHUB_ADVISORIES_URL"].text) and values["OFFLINE"].text == "false"

    # A voter that cannot reach the upstream is unlikely to reach the feed.
    return replace(task, is_assigned=lambda: _is_assigned(hub, UPSTREAM, is_configured))


def rechecks_task(hub: Hub) -> Task:
    """Re-check users on a voter that has the SSO settings. A stale hub postpones that."""

    def is_assigned() -> bool:
        configured = _recheck_candidates(hub.settings.published())
        return not hub.state.is_checking_staleness and assignment.is_assigned(
            hub.node, configured, hub.health.verdict, SSO
        )

    async def step() -> None:
        is_stale = hub.state.started_stale
        with hub.store.view() as view:
            is_recorded = copied_hubs.stale_at(view) is not None
        if is_stale != is_recorded:
            await hub.store.transact(
                copied_hubs.record_stale_start, hub.now() if is_stale else None
            )
        provider = hub.auth.sso
        if provider.settings is None:
            return
        async with hub.health.claim(SSO, is_assigned) as is_exclusive:
            if is_exclusive:
                await hub.store.barrier()  # for the tokens that the previous assignee stored
                watch = partial(hub.health.watch, SSO)
                await sso_rechecks.run_once(
                    hub.store, provider, hub.keys.root, hub.now(), is_assigned, watch
                )

    return Task(
        "sso_rechecks", step, sso_rechecks.EVERY_S, leader_only=True, is_assigned=is_assigned
    )


def _recheck_candidates(published: Published) -> dict[str, bool]:
    """Map each voter to whether it has the settings for re-checks."""
    voters = {row.member: row.values for row in published.voter_rows}
    with_secret = {name for name in voters if voters[name]["HEXHUB_OIDC_CLIENT_SECRET"].text}
    configured = {
        name
        for name in with_secret or voters  # a public client has no secret
        if voters[name]["HEXHUB_OIDC_ISSUER"].text
        and voters[name]["HEXHUB_OIDC_RECHECK"].text != "0"
    }
    # A deliberate group restricts one node, but a re-check would suspend its outsiders everywhere.
    deliberate = {name for name in voters if voters[name][REQUIRED_GROUP].deliberate}
    configured = (configured - deliberate) or configured
    # A voter without the required group would confirm the users who have left it.
    with_group = {
        name for name in configured if derive_effective(published, name)[REQUIRED_GROUP].text
    }
    return {name: name in (with_group or configured) for name in voters}


def _may_notify(hub: Hub) -> bool:
    return not (hub.state.is_checking_staleness or hub.state.started_stale)


def _is_assigned(hub: Hub, work: str, is_configured: Callable[[Values], bool]) -> bool:
    voters = hub.settings.published().voter_rows
    return assignment.is_assigned(
        hub.node,
        {row.member: is_configured(row.values) for row in voters},
        hub.health.verdict,
        work,
    )
