"""Event types, their one-line summaries, and queuing for webhooks.

`queue` runs in the transaction that writes each audit record, so an event is queued if and only if
its change commits. Events without an audit record use `announce`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from datetime import UTC, datetime
from fnmatch import fnmatchcase
from typing import Any

import msgspec

from cluster import Transaction
from hexhub.schema import PUBLIC, Announcement, AuditRecord, Delivery, Hook

TEST = "hook.test"

HUB = "hub"
"""The actor of events that no user caused."""

CHANGES: Mapping[str, str] = {
    "release.publish": "published {package} {version}",
    "release.revert": "reverted {package} {version}",
    "release.retire": "retired {package} {version}",
    "release.unretire": "unretired {package} {version}",
    "release.repair": "corrected the dependency repositories of {package} {version}",
    "release.stage": "submitted {package} {version} for approval",
    "release.approve": "approved {package} {version}",
    "release.reject": "rejected {package} {version}",
    "release.withdraw": "withdrew {package} {version} before it was approved",
    "release.expire": "deleted {package} {version} under a retention policy",
    "release.restore": "restored {package} {version}",
    "release.secrets": "published {package} {version} with possible secrets",
    "release.scan": "started a secret scan",
    "release.remove": "removed {package} {version}",
    "docs.publish": "published the documentation of {package} {version}",
    "docs.stage": "submitted the documentation of {package} {version} for approval",
    "docs.revert": "removed the documentation of {package} {version}",
    "package.move": "moved {package} from {from} to {to}",
    "package.remove": "removed {package}",
    "owner.add": "made {user} an owner of {package}",
    "owner.transfer": "transferred {package} to {user}",
    "owner.remove": "removed {user} from the owners of {package}",
    "publisher.add": "added a trusted publisher ({issuer}) to {package}",
    "publisher.remove": "removed a trusted publisher of {package}",
    "publisher.reassign": "reassigned a trusted publisher of {package}",
    "publisher.revoke": "revoked the fetch access of a trusted publisher of {package}",
    "publisher.refuse": "was refused as a publisher of {package}",
    "publisher.only": "changed whether {package} requires trusted publishing",
    "organization.create": "created the organization {name}",
    "organization.delete": "deleted the organization {organization}",
    "organization.member.add": "added {user} to {organization}",
    "organization.member.role": "gave {user} the role {role} in {organization}",
    "organization.member.remove": "removed {user} from {organization}",
    "organization.member.expect": "added a pending member to {organization}",
    "organization.member.unexpect": "removed a pending member from {organization}",
    "organization.invite": "sent an invitation to join {organization}",
    "organization.uninvite": "withdrew an invitation to {organization}",
    "billing.change_seats": "changed the number of seats of {name}",
    "key.generate": "created the key {name}",
    "key.grant": "added a permission to the key {name}",
    "key.withdraw": "removed a permission from the key {name}",
    "key.limit": "limited the key {name}",
    "key.remove": "revoked the key {name}",
    "policy.create": "created the policy {policy}",
    "policy.update": "changed the policy {policy}",
    "policy.delete": "deleted the policy {policy}",
    "project.lock": "uploaded the lock file of {project}",
    "advisory.accept": "accepted {advisory} for {scope} until {expires_on}",
    "advisory.revoke": "revoked the acceptance of {advisory} for {scope}",
    "project.expire": "deleted the inactive branch {ref} of {project}",
    "project.remove": "removed the project {project}",
    "publishing.change": "changed the publishing rules of {repository}",
    "public_packages.allow": "allowed new public packages",
    "public_packages.refuse": "turned off new public packages",
    "public_name.allow": "allowed the public package {name}",
    "public_name.refuse": "removed the exception for the public package {name}",
    "quota.set": "set the quota of {repository}",
    "quota.remove": "removed the quota of {repository}",
    "retention.set": "set a retention policy in {repository}",
    "retention.remove": "removed a retention policy in {repository}",
    "rule.add": "added a rule for {repository}",
    "rule.remove": "removed a rule for {repository}",
    "hook.add": "added a webhook to {address}",
    "hook.change": "changed the webhook to {address}",
    "hook.remove": "removed the webhook to {address}",
    "hook.redeliver": "redelivered an event to {address}",
    "hook.off": "disabled the webhook to {address}",
    "user.create": "created the account {username}",
    "user.update": "changed the account {username}",
    "user.suspend": "suspended the account {username}",
    "user.offboard": "offboarded {username}",
    "user.resume": "reactivated the account {username}",
    "user.delete": "deleted the account {username}",
    "email.add": "added an email address",
    "email.verify": "verified an email address",
    "email.remove": "removed an email address",
    "email.primary": "changed their primary email address",
    "email.public": "changed their public email address",
    "email.options": "changed their email preferences",
    "password.update": "changed a password",
    "password.reset.init": "requested a password reset",
    "password.reset.finish": "reset a password",
    "security.update": "changed two-factor authentication for {username}",
    "security.rotate_recovery_codes": "regenerated the recovery codes of {username}",
    "security.use_recovery_code": "used a recovery code of {username}",
    "session.create": "signed in",
    "session.revoke": "revoked a session",
    "session.revoke_all": "revoked all sessions of {username}",
    "identity.link": "linked an account to an SSO identity",
    "identity.unlink": "unlinked an account from an SSO identity",
    "sso.move": "confirmed the SSO issuer {issuer}",
    "sso.require": "set the SSO requirement to {duration}",
    "sso.exempt": "exempted {username} from the SSO requirement",
    "sso.unexempt": "removed the SSO exemption of {username}",
    "group.map": "mapped the group {group} to {right}",
    "group.unmap": "removed the mapping of the group {group} to {right}",
    "token.revoke": "revoked an access token",
    "scim.token": "changed the SCIM token",
    "signing_key.rotate": "rotated the registry signing key to {fingerprint}",
    "client.put": "configured the OAuth client {name}",
    "client.remove": "removed the OAuth client {name}",
    "issuer.add": "added the CI issuer {name}",
    "issuer.remove": "removed the CI issuer {name}",
    "issuer.map": "mapped the {name} login {login} to {username}",
    "issuer.unmap": "removed the mapping of the {name} login {login}",
    "network.blocked": "blocked the network {network}",
    "network.unlimited": "lifted the rate limits of the network {network}",
    "network.forget": "removed the rule for the network {network}",
    "name.allow": "allowed the name {name}",
    "name.disallow": "disallowed the name {name}",
    "name.reserve": "reserved the names {pattern}",
    "name.release": "released the reserved names {pattern}",
    "notice.set": "set the hub's announcement",
    "notice.clear": "cleared the hub's announcement",
    "advisory.import": "imported security advisories",
    "mirror.settings": "changed the settings of the mirror",
    "mirror.refresh": "started a refresh of cached packages",
    "mirror.evict": "evicted cached packages",
    "mirror.import": "started the import of the mirror transfer {name}",
    "upstream.add": "added the upstream {name}",
    "upstream.change": "changed the upstream {name}",
    "upstream.remove": "removed the upstream {name}",
    "source.add": "allowed the source {url}",
    "source.remove": "removed the source {url}",
    "source.evict": "evicted the content of {location}",
    "backup.create": "started a backup",
    "backup.verify": "started a backup verification",
    "backup.download": "downloaded a backup",
    "registry.export": "started an export of hosted packages",
    "admin.request": "requested {operation} on {node}",
    "membership.join": "added {member} to the cluster",
    "membership.leave": "requested that {member} leave the cluster",
    "membership.remove": "requested the removal of {member} from the cluster",
    "membership.promote": "requested the promotion of {member}",
    "membership.demote": "requested the demotion of {member}",
    "membership.fail": "could not {action} {member}",
    "backup.claim": "claimed the backup destination",
    "storage.claim": "claimed the storage",
    "storage.count": "started a count of stored objects",
    "storage.migration.start": "started a migration to {target} storage",
    "storage.migration.finish": "finished the migration to {target} storage",
    "storage.migration.cancel": "canceled the migration to {target} storage",
    "job.stop": "stopped a job",
    "mail.retry": "retried an email",
    TEST: "sent a test",
}
"""Summaries of audited actions for chat messages. They contain no email address or secret."""

ANNOUNCEMENTS: Mapping[str, str] = {
    "key.expiring": "The key {name} of {owner} expires on {expires_on}",
    "problem.detected": "Problem: {title}. {effect}",
    "problem.resolved": "Resolved: {title}",
    "project.affected": "{project} uses a release with a new finding: {finding}",
}
"""Complete summaries of events that have no audit record."""

KINDS: Mapping[str, str] = {**CHANGES, **ANNOUNCEMENTS}


def announce(
    tx: Transaction,
    kind: str,
    data: Mapping[str, Any],
    now: datetime,
    *,
    organization: str | None = None,
) -> None:
    """Queue an `ANNOUNCEMENTS` event for the hub's and the organization's webhooks.

    The caller must ensure that each event is announced only once.
    """
    content = msgspec.json.encode([kind, organization, data], order="sorted")
    record = AuditRecord(  # not stored: each delivery carries the payload
        moment=format_timestamp(now),
        by=HUB,
        n=hashlib.sha256(content).hexdigest()[:12],
        action=kind,
        params=dict(data),
        organization=organization,
    )
    queue(tx, record, Announcement(organization=organization, data=record.params))


def queue(tx: Transaction, record: AuditRecord, announcement: Announcement | None = None) -> None:
    """Queue a delivery for each subscribed webhook of the hub and of the organization."""
    if record.action == TEST:  # `webhooks.queue_test_event` queues this for a single webhook
        return
    for owner in dict.fromkeys(("", record.organization or "")):
        for hook in list(tx.scan(Hook, owner)):
            if hook.off is None and is_subscribed(hook, record.action):
                tx.put(delivery(hook, record, announcement))


def is_subscribed(hook: Hook, kind: str) -> bool:
    """Whether a webhook subscribes to an event type, by name or by pattern (`release.*`)."""
    return any(fnmatchcase(kind, pattern) for pattern in hook.events)


def matching(pattern: str) -> list[str]:
    """Return the event types that match a pattern."""
    return [kind for kind in KINDS if fnmatchcase(kind, pattern)]


def delivery(hook: Hook, record: AuditRecord, announcement: Announcement | None = None) -> Delivery:
    """Build an unsaved webhook delivery for an audit record. Delivery IDs sort by time."""
    digits = "".join(filter(str.isdigit, record.moment))
    # `n` comes first, so that the events of one transaction are delivered in their order.
    unique = record.n[:6] + hashlib.sha256(f"{record.by}\0{record.n}".encode()).hexdigest()[:6]
    return Delivery(
        organization=hook.organization,
        hook=hook.id,
        id=f"msg_{digits}_{unique}",
        event=record.action,
        moment=record.moment,
        by=record.by,
        n=record.n,
        due=record.moment,
        announcement=announcement,
    )


def format_timestamp(at: datetime) -> str:
    """Format a time as the sortable timestamp of audit records and deliveries."""
    return at.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def template_values(params: Mapping[str, Any]) -> dict[str, str]:
    """Extract the values that summaries and links use from an audit record's params."""
    found: dict[str, str] = {}
    for field, value in params.items():
        if isinstance(value, dict):
            value = value.get("name") or value.get("username") or value.get("version")
        if isinstance(value, str | int) and not isinstance(value, bool):
            found[field] = str(value)
    release, package = params.get("release"), params.get("package")
    if isinstance(release, dict):
        found["version"] = str(release.get("version", ""))
    if isinstance(package, dict) and package.get("repository") not in (None, PUBLIC):
        found["package"] = f"{package['repository']}/{package.get('name', '')}"
    return found


class _Names(dict[str, str]):
    """Template values, with a placeholder for missing ones."""

    def __missing__(self, name: str) -> str:
        return "something"


def summarize(who: str, kind: str, params: Mapping[str, Any]) -> str:
    """Summarize an event, as in `mara published acme/core 2.1.0`.

    An unknown type, written by a newer release, is shown by its name.
    """
    template = KINDS.get(kind)
    summary = template.format_map(_Names(template_values(params))) if template else f"did {kind}"
    if kind == "release.publish" and params.get("release", {}).get("replaced_at"):
        summary += " as a replacement"
    if (target := params.get("target_user")) and target not in summary.split():
        summary += f" (account {target})"
    return " ".join((summary if kind in ANNOUNCEMENTS else f"{who} {summary}").split())
