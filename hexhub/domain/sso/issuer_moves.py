"""Brings accounts up to date after an operator has confirmed a change of the issuer URL.

Before 0.5.0, SCIM requests for the users of an earlier URL changed no account. Each step can be
repeated, so an interrupted command resumes when it is run again.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

from cluster import Transaction, View
from hexhub.domain.accounts import suspension, users
from hexhub.domain.core import scim_token
from hexhub.domain.core.budget import Budget
from hexhub.domain.core.suspension_state import PROVIDER
from hexhub.domain.sso import (
    group_roles,
    identities,
    managed_accounts,
    providers,
    removed_groups,
    scim,
)
from hexhub.errors import StateConflict
from hexhub.schema import Identity, ScimAccount, ScimGroup, ScimUser, User


class Step(NamedTuple):
    """An account to update from a SCIM user, to deprovision (`claim` only), or to detach.

    With only `scim_id`, the account's groups are read again.
    """

    issuer: str
    username: str
    claim: str | None = None
    scim_id: str | None = None


def plan(view: View, issuer: str) -> list[Step]:
    """List the accounts of the hub's earlier URLs. This reads whole tables: use a thread."""
    own, replaced = providers.urls(view, issuer), providers.replaced(view, issuer)
    steps: list[Step] = []
    matched: set[str] = set()
    detached = {row.username for row in view.scan(Identity) if row.issuer in replaced}
    for row in view.scan(ScimUser):
        matched.update(each.username for each in scim.matches(view, own, row))
        detached.update(each.username for each in scim.matches(view, replaced, row))
        steps += [
            Step(issuer, m.username, m.claim, row.id) for m in scim.matches(view, own[1:], row)
        ]
        # A user who linked before the decision may have inherited the replaced provider's groups.
        for match in scim.matches(view, own[:1], row) if replaced else ():
            current = scim.group_names(view, issuer, row.id)
            if set(group_roles.scim_groups(view, match.username)).difference(current):
                steps.append(Step(issuer, match.username, scim_id=row.id))
    steps += [Step(issuer, username) for username in sorted(detached - matched)]
    for account in view.scan(ScimAccount) if own[1:] else ():
        if account.username not in matched and account.username not in detached:
            # Every sign-in records a match, so only these two prove that a SCIM user existed.
            was_created = not (account.unlinked or identities.of_user(view, account.username))
            if was_created or group_roles.scim_groups(view, account.username):
                steps.append(Step(issuer, account.username, account.claim))
    return steps


def apply(tx: Transaction, steps: Sequence[Step], required_group: str | None, now: datetime) -> int:
    """Run one batch of steps, and return how many are done."""
    done, origin = 0, scim_token.ORIGIN
    for issuer, username, claim, scim_id in Budget(tx).take(steps):
        done += 1
        account = tx.get(ScimAccount, claim) if claim else None
        row = tx.get(ScimUser, scim_id) if scim_id else None
        if claim is None and scim_id is not None:
            _remove_inherited_groups(tx, issuer, scim_id, username, now)
        elif claim is None:
            managed_accounts.forget_addresses(tx, username, now)
            removed_groups.clear(tx, username, now)
        elif account is None or account.username != username:
            continue
        elif row is None:
            scim.deprovision_account(tx, origin, account, now)
        else:
            current = scim.group_names(tx, issuer, row.id)
            missing = set(group_roles.scim_groups(tx, username)).difference(current)
            # Only the removal from a group that still exists is a decision about this user.
            dissolved = {name for name in missing if not _is_group(tx, name)}
            group_roles.withdraw_claims(tx, username, (*current, *dissolved), now, lasting=True)
            group_roles.withdraw_claims(tx, username, current, now, lasting=False)
            scim.sync_account(tx, origin, issuer, account, row, now)
            if required_group in missing - dissolved:
                suspension.add(tx, origin, username, PROVIDER, now)
    return done


def _remove_inherited_groups(
    tx: Transaction, issuer: str, scim_id: str, username: str, now: datetime
) -> None:
    """Raises StateConflict for the last administrator."""
    if (user := tx.get(User, username)) is None:
        return
    scim.set_groups(tx, issuer, scim_id, username, now)
    if user.admin and not user.disabled and not users.has_administrator(tx):
        raise StateConflict(
            f"The move is incomplete: {username}, the last administrator, depends on the replaced "
            "provider's groups. Run `hexhub user admin NAME`, and then repeat this command."
        )


def _is_group(view: View, name: str) -> bool:
    """Whether a SCIM group has this display name, external ID or ID."""
    named = scim.look_up(view, ScimGroup, "name", name)  # ignores case, unlike a mapping
    return any(group.display_name.strip() == name for group in named) or any(
        scim.look_up(view, ScimGroup, index, name) for index in ("external", "id")
    )
