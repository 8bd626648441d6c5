"""Every kind of event, its sentence, and the queue of what is on its way to webhooks.

`queue` is called for each audit record, in the transaction that writes it: no change can be
forgotten, and none is told that did not happen. What is no change goes through `announce`.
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
"""Who tells of what nobody did."""

CHANGES: Mapping[str, str] = {
    "release.publish": "published {package} {version}",
    "release.revert": "reverted {package} {version}",
    "release.retire": "retired {package} {version}",
    "release.unretire": "made {package} {version} current again",
    "release.stage": "published {package} {version}, which waits for approval",
    "release.approve": "approved {package} {version}",
    "release.reject": "rejected {package} {version}",
    "release.withdraw": "withdrew {package} {version} before it was approved",
    "release.expire": "removed {package} {version} as an old build",
    "release.restore": "brought back {package} {version}",
    "release.secrets": "published {package} {version} with what looks like secrets",
    "release.scan": "began to search releases for secrets",
    "release.remove": "removed {package} {version}",
    "docs.publish": "published the documentation of {package} {version}",
    "docs.stage": "submitted the documentation of {package} {version} for approval",
    "docs.revert": "removed the documentation of {package} {version}",
    "package.move": "moved {package} from {from} to {to}",
    "package.remove": "removed {package}",
    "owner.add": "made {user} an owner of {package}",
    "owner.transfer": "transferred {package} to {user}",
    "owner.remove": "removed {user} from the owners of {package}",
    "publisher.add": "let CI jobs of {issuer} publish {package}",
    "publisher.remove": "removed a trusted publisher of {package}",
    "publisher.refuse": "was refused as a publisher of {package}",
    "publisher.only": "changed whether only trusted publishers release {package}",
    "organization.create": "made the organization {name}",
    "organization.delete": "deleted the organization {organization}",
    "organization.member.add": "added {user} to {organization}",
    "organization.member.role": "gave {user} the role {role} in {organization}",
    "organization.member.remove": "removed {user} from {organization}",
    "organization.member.expect": "expects a new member in {organization}",
    "organization.member.unexpect": "expects a new member in {organization} no more",
    "organization.invite": "invited somebody to {organization}",
    "organization.uninvite": "withdrew an invitation to {organization}",
    "billing.change_seats": "changed the number of seats of {name}",
    "key.generate": "made the key {name}",
    "key.grant": "gave the key {name} a permission",
    "key.withdraw": "took a permission from the key {name}",
    "key.limit": "limited the key {name}",
    "key.remove": "revoked the key {name}",
    "policy.create": "made the policy {policy}",
    "policy.update": "changed the policy {policy}",
    "policy.delete": "deleted the policy {policy}",
    "project.lock": "sent the lock file of {project}",
    "advisory.accept": "accepted {advisory} for {scope} until {expires_on}",
    "advisory.revoke": "revoked the acceptance of {advisory} for {scope}",
    "project.remove": "removed the project {project}",
    "publishing.change": "changed what {repository} asks of a publish",
    "quota.set": "set the quota of {repository}",
    "quota.remove": "removed the quota of {repository}",
    "retention.set": "set a retention policy in {repository}",
    "retention.remove": "removed a retention policy in {repository}",
    "rule.add": "added a rule for {repository}",
    "rule.remove": "removed a rule for {repository}",
    "hook.add": "added a webhook to {address}",
    "hook.change": "changed the webhook to {address}",
    "hook.remove": "removed the webhook to {address}",
    "hook.redeliver": "had an event sent again to {address}",
    "hook.off": "switched off the webhook to {address}",
    "user.create": "made the account {username}",
    "user.update": "changed the account {username}",
    "user.suspend": "suspended the account {username}",
    "user.offboard": "offboarded {username}",
    "user.resume": "let the account {username} in again",
    "user.delete": "deleted the account {username}",
    "email.add": "added an e-mail address",
    "email.verify": "verified an e-mail address",
    "email.remove": "removed an e-mail address",
    "email.primary": "chose another primary e-mail address",
    "email.public": "chose another public e-mail address",
    "email.options": "chose which mails to get",
    "password.update": "changed a password",
    "password.reset.init": "asked for a link to set a password",
    "password.reset.finish": "set a password by a link",
    "security.update": "changed the second factor of {username}",
    "security.rotate_recovery_codes": "made new recovery codes for {username}",
    "session.create": "signed in",
    "session.revoke": "ended a session",
    "session.revoke_all": "ended all sessions of {username}",
    "identity.link": "linked an account to a company sign-in",
    "identity.unlink": "unlinked an account from a company sign-in",
    "group.map": "mapped the group {group} to {right}",
    "group.unmap": "no longer maps the group {group} to {right}",
    "token.revoke": "revoked an access token",
    "scim.token": "changed the token of the company's directory",
    "client.put": "set up the OAuth client {name}",
    "client.remove": "removed the OAuth client {name}",
    "issuer.add": "added the CI system {name}",
    "issuer.remove": "removed the CI system {name}",
    "network.blocked": "blocked the network {network}",
    "network.unlimited": "lifted the rate limits of the network {network}",
    "network.forget": "removed the rule for the network {network}",
    "name.allow": "allowed the name {name}",
    "name.disallow": "no longer allows the name {name}",
    "name.reserve": "reserved the names {pattern}",
    "name.release": "no longer reserves the names {pattern}",
    "notice.set": "set the notice of the hub",
    "notice.clear": "cleared the notice of the hub",
    "advisory.import": "imported security advisories",
    "mirror.settings": "changed the settings of the mirror",
    "mirror.refresh": "began to refresh kept packages",
    "mirror.evict": "evicted kept packages",
    "backup.create": "began a backup",
    "backup.verify": "began to verify a backup",
    "backup.download": "downloaded a backup",
    "storage.claim": "claimed the storage",
    "storage.count": "began to count stored objects",
    "job.stop": "stopped a job",
    "mail.retry": "sent a mail again",
    TEST: "sent a test",
}
"""What somebody did, as a chat room reads it. Nothing here names an address or a secret."""

ANNOUNCEMENTS: Mapping[str, str] = {
    "key.expiring": "The key {name} of {owner} expires on {expires_on}",
    "project.affected": "{project} uses a release with a new finding: {finding}",
}
"""What is no change, so that the audit log has nothing of it: whole sentences."""

KINDS: Mapping[str, str] = {**CHANGES, **ANNOUNCEMENTS}


def announce(
    tx: Transaction,
    kind: str,
    data: Mapping[str, Any],
    now: datetime,
    *,
    organization: str | None = None,
) -> None:
    """Queue an event of `ANNOUNCEMENTS` for the hub's hooks, and those of an organization.

    The caller sees to it that it is told once.
    """
    content = msgspec.json.encode([kind, organization, data], order="sorted")
    record = AuditRecord(  # never written: each delivery has what it tells
        moment=moment(now),
        by=HUB,
        n=hashlib.sha256(content).hexdigest()[:12],
        action=kind,
        params=dict(data),
        organization=organization,
    )
    queue(tx, record, Announcement(organization=organization, data=record.params))


def queue(tx: Transaction, record: AuditRecord, announcement: Announcement | None = None) -> None:
    """Queue a record for each hook that asked for its kind: the hub's, and the organization's."""
    if record.action == TEST:  # it is for one hook alone, which `hooks.test` queues it for
        return
    for owner in dict.fromkeys(("", record.organization or "")):
        for hook in list(tx.scan(Hook, owner)):
            if hook.off is None and wanted(hook, record.action):
                tx.put(delivery(hook, record, announcement))


def wanted(hook: Hook, kind: str) -> bool:
    """Whether a hook asked for this kind, as `release.publish`, `release.*` or `*`."""
    return any(fnmatchcase(kind, pattern) for pattern in hook.events)


def matching(pattern: str) -> list[str]:
    """The kinds that a pattern means."""
    return [kind for kind in KINDS if fnmatchcase(kind, pattern)]


def delivery(hook: Hook, record: AuditRecord, announcement: Announcement | None = None) -> Delivery:
    """A delivery of a record. IDs sort by time."""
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


def moment(at: datetime) -> str:
    """A moment as records and deliveries are ordered by it."""
    return at.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def names(params: Mapping[str, Any]) -> dict[str, str]:
    """The names in a record's params, as sentences and links use them."""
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
    """Names for a sentence; one that a record lacks is told as such."""

    def __missing__(self, name: str) -> str:
        return "something"


def sentence(who: str, kind: str, params: Mapping[str, Any]) -> str:
    """`mara published acme/core 2.1.0`; a kind of a newer release by its name."""
    template = KINDS.get(kind)
    said = template.format_map(_Names(names(params))) if template else f"did {kind}"
    return " ".join((said if kind in ANNOUNCEMENTS else f"{who} {said}").split())
