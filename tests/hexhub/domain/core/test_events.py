"""Every event kind has documentation, a summary and a link."""

from __future__ import annotations

import ast
import json
from pathlib import Path

import pytest

import hexhub
from hexhub.domain.core import events
from hexhub.formats.network import webhooks_chat
from hexhub.schema import AuditRecord
from hexhub.services.webhook_delivery import webhooks_payloads
from tests.hexhub.documented_events import PAGE, examples

WORDS = {kind.partition(".")[0] for kind in events.KINDS}
SOURCE = Path(hexhub.__file__).parent


def literals() -> set[str]:
    """Texts of the source that look like a kind of event."""
    found = set()
    for folder in ("domain", "sites", "actions", "services", "node"):
        for path in (SOURCE / folder).rglob("*.py"):
            for node in ast.walk(ast.parse(path.read_text("utf-8"))):
                if isinstance(node, ast.Constant) and isinstance(node.value, str):
                    word, dot, rest = node.value.partition(".")
                    if dot and word in WORDS and rest.replace(".", "").replace("_", "").isalpha():
                        found.add(node.value)
    return {each for each in found if not each.endswith((".", ".html", ".txt", ".css", ".js"))}


@pytest.mark.extended
def test_every_event_kind_in_the_source_is_declared() -> None:
    assert literals() - events.KINDS.keys() == set()


def test_the_documented_examples_cover_exactly_the_event_kinds() -> None:
    assert examples().keys() == events.KINDS.keys()


@pytest.mark.extended
@pytest.mark.parametrize("kind", events.KINDS)
def test_each_event_summary_matches_its_documented_example(kind: str) -> None:
    sentence, data = examples()[kind]
    assert events.summarize("mara", kind, data) == sentence
    assert "something" not in sentence
    for value in ("@example", "GHSA", "{"):
        assert value not in sentence

    record = AuditRecord(moment="", by="user:mara", n="", action=kind, params=data)
    assert webhooks_payloads.path_of(record).startswith("/")


def test_the_documented_webhook_payload_matches_a_real_one() -> None:
    page = (PAGE.parents[1] / "webhooks.md").read_text("utf-8")
    text = page.partition("```json\n")[2].partition("```")[0]
    shown = json.loads(text)
    record = AuditRecord(
        moment=shown["timestamp"],
        by="user:mara",
        n="000000",
        action=shown["type"],
        params=shown["data"],
        organization="acme",
    )
    link = shown["hub"] + webhooks_payloads.path_of(record)
    delivery = events.Delivery(organization="acme", hook="", id=shown["id"], **_named(record))
    assert webhooks_payloads.build_event(delivery, record, shown["hub"], link) == shown


def _named(record: AuditRecord) -> dict[str, str]:
    return {"event": record.action, "moment": record.moment, "by": record.by, "n": record.n}


HOSTILE = "<!channel> [a](http://x) *b* @everyone `c` & d"


def test_chat_payloads_escape_markup_in_names() -> None:
    slack = webhooks_chat.build_payload("slack", HOSTILE, "https://hub.example/x")
    defanged = HOSTILE.replace("://", "[:]//")
    assert slack["text"] == defanged.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    assert "'type': 'plain_text'" in str(slack)

    discord = webhooks_chat.build_payload("discord", HOSTILE, "https://hub.example/x")
    assert discord["allowed_mentions"] == {"parse": []}
    assert r"\[a\]\(http" in str(discord["content"])

    teams = json.dumps(webhooks_chat.build_payload("teams", HOSTILE, "https://hub.example/x"))
    assert r"\\[a\\]\\(http" in teams
    assert '"url": "https://hub.example/x"' in teams


def test_format_placeholders_in_a_name_are_not_expanded() -> None:
    params = {"name": "{package.__class__}\nsecond line"}
    message = events.summarize("mara", "key.remove", params)
    assert message == "mara revoked the key {package.__class__} second line"


NOT_CHANGES = {
    "address_matches.assign": "a suspension through the match has a record",
    "address_matches.record": "a suspension through the match has a record",
    "address_matches.record_batch": "a suspension through the match has a record",
    "publisher_authority.set_first_owner": "its caller records the release or the move",
    "publisher_authority.transfer": "its caller records the transfer",
    "key_lists.put": "a part of the mirror's cache",
    "retained_access.store_from_backup": "a part of a restore",
    "retained_access.update": "follows the settings",
    "removed_publishers.record": "a part of a change",
    "removed_publishers.record_edit": "a part of a change",
    "removed_publishers.record_if_stopped": "a part of a change",
    "removed_publishers.forget": "a part of a change",
    "problem_alerts.close_alert": "a system event",
    "problem_alerts.open_alert": "a system event",
    "sessions.record_round_trip": "like sessions.confirm",
    "approvals_results.conclude": "its caller records the decision",
    "approvals_results.delete_unchanged": "the decision remains in the audit log",
    "approvals_results.discard": "its caller records the upload",
    "batches.Apply": "each step writes its own records",
    "batches.delete_abandoned": "old rows",
    "batches.stage": "changes nothing yet",
    "imported_facts.store_batch": "the import records each change that the facts cause",
    "releases.delete_empty_package": "a part of a change",
    "batches.activate": "follows with changes",
    "emails.cancel_emailed_links": "a part of a change",
    "managed_accounts.forget_addresses": "a part of a change",
    "managed_accounts.forget_sso_address": "a part of a change",
    "providers.register": "follows from changes",
    "earlier_applies.delete": "a part of a change",
    "earlier_applies.delete_abandoned": "old rows",
    "applied_files.record_applied": "follows from changes",
    "applied_files.set_unfinished_job": "the progress of a job",
    "audit.seal": "gives records their places",
    "authorization_codes.create": "a step of signing in",
    "backups.acquire_lease": "coordination between members",
    "backups.renew_lease": "coordination between members",
    "backups.record_outcome": "the outcome of a job",
    "backups.clear_refusal": "the outcome of a job",
    "backups.record_verification": "the outcome of a job",
    "backups.record_settings": "coordination between members",
    "advisories.assign_to_upstream": "a part of a change",
    "copied_hubs.record_takeover": "a part of a change",
    "stored_facts.accept_withdrawals": "a part of an eviction",
    "stored_facts.write": "the mirror's own work",
    "cached_files.record_uses": "a count",
    "cached_files.mark_prefetched": "the mirror's own work",
    "cached_files.unmark_prefetched": "the mirror's own work",
    "cached_files.write": "the mirror's own work",
    "copied_hubs.record_copy": "follows from a restore or recovery",
    "deliveries.delete_old": "old rows",
    "device_codes.deny": "a step of signing in",
    "device_codes.poll": "a step of signing in",
    "device_codes.request": "a step of signing in",
    "download_history.delete_expired": "old rows",
    "download_history.evict_oldest": "old rows",
    "download_history.record": "records a read",
    "download_history.record_gap": "a count",
    "daily_usage.add": "a count",
    "daily_usage.begin_day": "a count",
    "downloads.add": "a count",
    "downloads.delete_day": "a part of a change",
    "downloads.move_day": "a part of a change",
    "downloads.update_totals": "a count",
    "events.announce": "is for what nobody did",
    "events.queue": "follows from a record",
    "blocks.begin": "a part of a change",
    "blocks.end": "a part of a change",
    "blocks.update": "marks a deadline that has passed",
    "missing_groups.record": "an observation of the provider",
    "reminders.send": "announces a deadline",
    "expiring_keys.notify_owners": "announces what nobody did",
    "keys.notify_owner": "follows from a change",
    "expiry.delete_expired": "old rows",
    "batches.record_failure": "the progress of a job",
    "batches.run_batch": "each operation writes its own records",
    "batches.start": "each operation writes its own records",
    "jobs.delete_old": "old rows",
    "keys.record_uses": "a count",
    "mail_queue.claim": "the queue",
    "approvals_eligibility.cancel": "a part of a change",
    "cascade.cascade_package": "a part of a change",
    "cascade.clear_unowned_name": "a part of a change",
    "cascade.cascade_versions": "a part of a change",
    "cascade.delete": "a part of a change",
    "cascade.delete_children": "a part of a change",
    "copied_hubs.record_stale_start": "a node's own state",
    "member_settings.publish": "a node's own state",
    "group_roles.attribute": "a part of a change",
    "group_roles.record": "a part of a change",
    "member_entries.update_bindings": "a part of a change",
    "removed_groups.clear": "a part of a change",
    "rechecks.store_token": "a part of a sign-in",
    "releases.FreePublicName": "follows from a change",
    "removals.RemovePackage": "follows from a change",
    "sources.evict_for_quota": "the mirror's own work",
    "complete_mirror.delete_discards": "the mirror's own work",
    "complete_mirror.discard": "the mirror's own work",
    "complete_mirror.leave_to_read_ahead": "the mirror's own work",
    "complete_mirror.set_stop_reason": "the mirror's own work",
    "complete_mirror.update_failures": "the mirror's own work",
    "sources.mark_prefetched": "the mirror's own work",
    "sources.record_file": "the mirror's own work",
    "sources.record_access": "the mirror's own work",
    "sources.record_repository": "the mirror's own work",
    "sources.record_uses": "the mirror's own work",
    "upstreams.RemoveUpstream": "follows from a change",
    "retention_runs.start": "each expired release has a record",
    "mail_queue.delete_old": "old rows",
    "short_urls.delete_excess": "old rows",
    "mail_queue.queue": "follows from a change",
    "mail_queue.queue_for_owner": "follows from a change",
    "mail_queue.queue_for_users": "follows from a change",
    "mail_queue.record_attempt": "the queue",
    "memberships.set_group_role": "a part of a change",
    "memberships.set_manual_role": "a part of a change",
    "bulk_revocation.complete": "follows from a change",
    "oauth_clients.terminate_sessions": "a part of a change",
    "sessions.limit_codes": "a step of signing in",
    "project_alerts.record_and_notify": "what is known of a lock file",
    "project_alerts.record_findings": "what is known of a lock file",
    "project_alerts.send_digests": "the queue",
    "project_alerts.add_to_digests": "the queue",
    "projects.delete_leftover": "old rows",
    "projects.delete_lock": "a part of a change",
    "projects.put_part": "a part of a change",
    "projects.touch_lock": "when a build last sent it",
    "scim.delete_group": "what the directory says; what it gives has records",
    "scim.put_group": "what the directory says; what it gives has records",
    "quotas.charge": "follows from a change",
    "identities.begin_sign_up": "a step of signing in",
    "rechecks.lapse": "sessions end as if they had expired",
    "rechecks.reject_token": "sessions end as if they had expired",
    "rechecks.confirm": "the state of a re-check",
    "rechecks.record_failure": "the state of a re-check",
    "rechecks.replace_token": "the state of a re-check",
    "suspension_state.store": "a part of a change",
    "secret_rotation.reencrypt": "the same secrets, encrypted again",
    "secret_rotation.rewrap": "the same secrets, encrypted anew",
    "sessions.confirm": "a step of signing in",
    "sessions.terminate": "follows from a change, or a session expired",
    "sessions.terminate_batch": "follows from a rotation of the root secret",
    "ci_logins.pin": "a part of staging",
    "ci_starters.resolve": "a part of staging",
    "group_roles.withdraw_claims": "what the directory says; what it gives has records",
    "removed_groups.add": "what the directory says; what it gives has records",
    "removed_groups.discard": "what the directory says; what it gives has records",
    "removed_groups.expire": "old rows",
    "unattributed_groups.delete_members": "memberships that grant no account a role",
    "unattributed_groups.revoke": "a part of a change",
    "sessions.record_uses": "a count",
    "settings.put_once": "what a hub makes at its first start",
    "short_urls.shorten": "an address by another name",
    "storage_locations.record_release_location": "where the releases were found",
    "storage_locations.replace": "which storage the voters were verified to use",
    "storage_locations.update": "which storage the voters were verified to use",
    "storage_migration.advance": "follows from a change",
    "tokens.exchange": "a step of signing in",
    "tokens.issue": "a step of signing in",
    "tokens.refresh": "a step of signing in",
    "tokens.revoke": "follows from a change",
    "tokens.revoke_presented": "a client signs out",
    "form_submissions.spend": "a part of a change",
    "two_factor.begin": "counts once it is confirmed",
    "two_factor.use_time_step": "a step of signing in",
    "missing_admins.notify_administrators": "mails about a change",
    "upstream_names.backfill_former": "derived from earlier changes",
    "upstream_names.delete_exception": "a part of a change",
    "upstream_names.delete_organization_exception": "a part of a change",
    "upstream_names.move_exception": "a part of a change",
    "upstream_names.record_clash": "the mirror's own work",
    "upstream_names.record_former_clash": "the mirror's own work",
    "upstream_names.remember_deleted": "a part of a change",
    "users.confirm_by_link": "a step of signing in",
    "users.use_link": "a step of signing in",
    "retention.purge_expired": "old rows",
    "retention.record_run": "the outcome of a job",
    "publishing_rules.set_trusted_only": "a part of a change",
    "release_emails.announce_revert": "follows from a change",
    "release_emails.announce_upload": "follows from a change",
    "complete_mirror.set_retained": "marks of cached files",
    "mirror_transfers.record_eviction": "marks of cached files",
    "mirror_transfers.record_manifest": "the progress of an import into the cache",
    "mirror_transfers.record_batch": "the progress of an import into the cache",
    "secret_scans.save_results": "found by the hub",
}
"""Functions that write tables without a record, and why they need none."""

Function = tuple[set[str], bool]
"""What a function of the domain calls, and whether it writes a table itself."""


def functions() -> dict[str, Function]:
    """Those that take a transaction, and batched operations, as `module.name`."""
    found = {}
    for path in (SOURCE / "domain").rglob("*.py"):
        for node in ast.parse(path.read_text("utf-8")).body:
            if (
                isinstance(node, ast.FunctionDef)
                and any(argument.arg == "tx" for argument in node.args.args)
            ) or (
                isinstance(node, ast.ClassDef)
                and "batches.Operation" in map(ast.unparse, node.bases)
            ):
                found[f"{path.stem}.{node.name}"] = _calls(node, path.stem)
    return found


def _calls(function: ast.FunctionDef | ast.ClassDef, module: str) -> Function:
    called, writes = set(), False
    for node in ast.walk(function):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
            called.add(f"{module}.{node.func.id}")
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
            of = node.func.value.id if isinstance(node.func.value, ast.Name) else ""
            writes = writes or (of == "tx" and node.func.attr in ("put", "delete"))
            called.add(f"{of}.{node.func.attr}")
    return called, writes


@pytest.mark.extended
def test_every_table_change_writes_an_audit_record() -> None:
    known = functions()

    def reached(name: str, seen: set[str]) -> set[str]:
        if name in known and name not in seen and name != "audit.record":
            seen.add(name)
            for called in known[name][0]:
                reached(called, seen)
        return seen

    silent = set()
    for name in known:
        within = reached(name, set())
        records = any("audit.record" in known[each][0] for each in within)
        if any(known[each][1] for each in within) and not records:
            silent.add(name)
    silent = {name for name in silent if not name.partition(".")[2].startswith("_")}
    assert silent - {"audit.record"} == set(NOT_CHANGES)
