"""The explanation for a manual role change that an SSO group overrides. The CLI also prints it."""

from __future__ import annotations


def still_administrator(username: str) -> str:
    """For a hub administrator whose manual role was removed."""
    return _explain("Removed", f"{username} is still an administrator")


def still_member(username: str, organization: str) -> str:
    """For a member whose manual role was removed."""
    return _explain("Removed", f"{username} is still a member of {organization}")


def still_has_role(username: str, role: str) -> str:
    """For a member whose manual role was set below the group's `role`."""
    return _explain("Changed", f"{username} still has the {role} role")


def _explain(action: str, result: str) -> str:
    return (
        f"{action} the manual role, but {result} through an SSO group. "
        "Remove the user from that group at the identity provider."
    )
