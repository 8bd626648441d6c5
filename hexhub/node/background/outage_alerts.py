"""Emails the administrators when clients cannot download or publish.

An outage often prevents writes, so this bypasses the queue. The members remember the incident in
memory, and share it in their reports.
"""

from __future__ import annotations

from hexhub.domain.operations import problem_alerts
from hexhub.errors import Unavailable
from hexhub.health.reports import EMAIL, NEVER
from hexhub.health.service_state import ServiceState
from hexhub.hub import Hub
from hexhub.monitoring.findings import conditions, service
from hexhub.node.background import outbound_tasks
from hexhub.runtime.task_runner import Task

INTERVAL_S = 5.0
ALERT_AFTER_S = 75.0
"""Longer than a restart. With the checks' 20 seconds, the email leaves within two minutes."""
CLEAR_AFTER_S = 120.0
RETRY_S = 30.0


class OutageAlerts:
    """Runs on every member, so that a new leader knows the incident's age."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._failing_since: dict[str, float] = {}
        self._failed_at: dict[str, float] = {}
        self._notified: set[str] = set()
        """The recipients that need no further attempt at the pending alert."""

    def task(self) -> Task:
        """Return the task."""
        return Task("outage_alerts", self._step, INTERVAL_S, while_inactive=True, retry_s=RETRY_S)

    async def _step(self) -> None:
        findings, now = self._hub.findings, self._hub.clock.monotonic()
        state = findings.service()
        failing = state.failing()
        self._failing_since = {each: self._failing_since.get(each, now) for each in failing}
        self._failed_at |= dict.fromkeys(failing, now)
        # Without the others' records, a new leader or a restarted member would repeat the email.
        reported = findings.reported_outages.union(
            *(each.reported_outages for each in findings.received().values())
        )
        findings.reported_outages = {
            each for each in reported if now - self._failed_at.get(each, NEVER) < CLEAR_AFTER_S
        }
        if all(now - self._failing_since[each] < ALERT_AFTER_S for each in {*failing} - reported):
            self._notified.clear()
        elif self._may_send():
            await self._send(state)
            self._notified.clear()
            findings.reported_outages.update(failing)
            self._hub.checks.share_now()

    def _may_send(self) -> bool:
        hub, login = self._hub, self._hub.health.results.get(EMAIL)
        if not hub.sender.enabled or (login and login.is_rejected):  # retries would risk a ban
            return False
        return outbound_tasks.may_send_outage_email(hub)

    async def _send(self, state: ServiceState) -> None:
        """Raises Unavailable if a recipient needs another attempt."""
        hub = self._hub
        (outage,) = conditions.group(service.check_service(state))
        # Without a quorum, this member may be the only one that fails.
        place = "" if hub.node.status().quorum else f" through {hub.health.name}"
        values = {
            "title": outage.title + place,
            "members": hub.health.name,
            "reason": outage.findings[0].message,
            "fix": outage.findings[0].fix,
            "manual": outage.manual_path,
        }
        with hub.store.view() as view:
            mails = problem_alerts.build_outage_emails(view, values, hub.now())
        results = await hub.sender.send_now([m for m in mails if m.to not in self._notified])
        errors = {to: each.text for to, each in results.items() if each and not each.final}
        self._notified |= results.keys() - errors.keys()
        if errors:
            raise Unavailable(f"the outage email was not sent: {min(errors.values())}")
