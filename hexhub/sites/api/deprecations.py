"""Deprecation notices for the account actions of old clients."""

from __future__ import annotations

from hexhub.http.call import Call

PASSWORDS = ("POST", "/users/{who}/reset")
TRIALS = ("GET", "/users/{who}/test")
ACCOUNTS = ("POST", "/users")
KEYS = (("POST", "/keys"), ("POST", "/orgs/{organization}/keys"))


def deprecation_notice(call: Call) -> str | None:
    """Return the deprecation notice for this request, if any.

    Call this after authentication: creating a key is deprecated only with a password.
    """
    hub = call.hub
    action = (call.route.method, call.route.pattern.removeprefix("/api"))
    if action == PASSWORDS:
        return f"setting a password from the terminal is retired; go to {hub.url}/password/reset"
    if action == TRIALS:
        return "testing an account by its name is retired; run mix hex.user whoami"
    if action == ACCOUNTS and not hub.registration_open:
        return (
            "creating accounts from the terminal is retired; ask an administrator for one, "
            "then run mix hex.user auth"
        )
    if action in KEYS and call.actor.user is not None and call.actor.credential is None:
        return (
            "creating keys with a password is retired; run mix hex.user auth with a current Hex, "
            f"or create a key at {hub.url}/dashboard/keys"
        )
    return None
