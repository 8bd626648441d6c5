"""Names the action of each form: on the button that offers it again, and in its confirmation."""

from __future__ import annotations

import re

from hexhub.http.call import Call

ACTIONS = {
    "/admin/announcement": "Publish announcement | Announcement published.",
    "/admin/announcement/clear": "Remove announcement | Announcement removed.",
    "/admin/backups/download": "Download backup",
    "/admin/backups/new": "Create backup",
    "/admin/backups/verify": "Verify backup",
    "/admin/cached-packages/evict": "Evict packages",
    "/admin/cached-packages/refresh": "Refresh packages",
    "/admin/cached-packages/{name}/forget": "Evict files | Removed from the cache.",
    "/admin/checks": "Run checks",
    "/admin/jobs/{id}/stop": "Stop job | Stop requested.",
    "/admin/keys/revoke": "Revoke API key | API key revoked.",
    "/admin/names/allow": "Add exception | Exception for {name} added.",
    "/admin/names/disallow": "Remove exception | Exception for {name} removed.",
    "/admin/names/release": "Remove reservation | Reservation {pattern} removed.",
    "/admin/names/reserve": "Reserve names | Reservation {pattern} added.",
    "/admin/organizations": "Create organization | Organization created.",
    "/admin/organizations/{name}/members": "Change membership | {who} is a member of {name}, with the role {role}.",
    "/admin/outgoing-email/again": "Retry email | Email queued for delivery.",
    "/admin/packages/{repository}/{name}/remove": "Delete permanently | Removed from the repository.",
    "/admin/repositories/public-packages": "Change public packages",
    "/admin/repositories/quota": "Set quota",
    "/admin/rules/new": "Add rule",
    "/admin/rules/remove": "Remove rule | Rule removed.",
    "/admin/secrets/scan": "Scan releases",
    "/admin/sources": "Add source | Source added.",
    "/admin/sources/evict": "Evict source | Removed from the cache.",
    "/admin/sources/remove": "Remove source | Source removed.",
    "/admin/sso/exempt": "Add exemption | {username} is exempt from the SSO requirement.",
    "/admin/sso/exempt/remove": "Remove exemption | Exemption of {username} removed.",
    "/admin/sso/groups": "Map group | Group {group} mapped.",
    "/admin/sso/groups/remove": "Remove mapping | Mapping of {group} removed.",
    "/admin/sso/require": "Save SSO requirement | SSO requirement saved.",
    "/admin/storage/count": "Count objects",
    "/admin/storage/test": "Test storage",
    "/admin/upstream": "Save settings | Upstream settings saved.",
    "/admin/upstream/test": "Test connection",
    "/admin/users/new": "Create user",
    "/admin/users/{name}/demote": "Revoke admin | {name} is no longer an administrator.",
    "/admin/users/{name}/disable": "Disable user | User {name} disabled.",
    "/admin/users/{name}/enable": "Enable user | User {name} enabled.",
    "/admin/users/{name}/link": "Create reset link",
    "/admin/users/{name}/promote": "Grant admin | {name} is now an administrator.",
    "/admin/users/{name}/resume": "Resume user | Suspension of {name} lifted.",
    "/admin/users/{name}/suspend": "Suspend user | User {name} suspended.",
    "/admin/users/{name}/verify-email": "Verify email address | {email} verified.",
    "/admin/vendors": "Add upstream",
    "/admin/vendors/{name}": "Change upstream",
    "/admin/vendors/{name}/remove": "Remove upstream | Upstream removed.",
    "/admin/vendors/{name}/test": "Test upstream",
    "/dashboard/delete": "Delete account",
    "/dashboard/emails": "Add email address | {email} added.",
    "/dashboard/emails/hide": "Hide email address | Your profile shows no email address.",
    "/dashboard/emails/primary": "Make address primary | {email} is now your primary address.",
    "/dashboard/emails/public": "Make address public | {email} is now your public address.",
    "/dashboard/emails/remove": "Remove email address | {email} removed.",
    "/dashboard/emails/resend": "Verify email address | {email} verified.",
    "/dashboard/keys": "Create API key",
    "/dashboard/keys/revoke": "Revoke API key | API key revoked.",
    "/dashboard/keys/revoke-all": "Revoke all API keys | API keys revoked.",
    "/dashboard/keys/tokens/{token}/revoke": "Revoke access token | Access token revoked.",
    "/dashboard/notifications": "Save notifications | Notifications saved.",
    "/dashboard/password": "Change password | Password changed. All other sessions were revoked.",
    "/dashboard/profile": "Save profile | Profile saved.",
    "/dashboard/security/begin": "Set up authenticator app",
    "/dashboard/security/confirm": "Enable 2FA",
    "/dashboard/security/off": "Disable 2FA | Two-factor authentication is disabled.",
    "/dashboard/security/recovery": "Regenerate recovery codes",
    "/dashboard/sessions/revoke": "Revoke other sessions | Other sessions revoked.",
    "/dashboard/sessions/{session}/revoke": "Revoke session | Session revoked.",
    "/dashboard/sso/unlink": "Unlink SSO account",
    "/follow/{repository}/{name}": "Create URL",
    "/invitation": "Join organization",
    "/oauth/authorize": "Authorize application",
    "/oauth/device": "Authorize device",
    "/oauth/device/authorize": "Authorize device",
    "/orgs": "Create organization | Organization created.",
    "/orgs/{name}/invitations": "Invite members",
    "/orgs/{name}/invitations withdraw": "Revoke invitation | Invitation revoked.",
    "/orgs/{name}/keys": "Create API key",
    "/orgs/{name}/keys/administration": "Change key permissions | Permissions of {key} changed.",
    "/orgs/{name}/keys/revoke": "Revoke API key | API key revoked.",
    "/orgs/{name}/members": "Add member | Member added.",
    "/orgs/{name}/members/{who}": "Change role | Role changed.",
    "/orgs/{name}/policies": "Save policy | Policy {policy} saved.",
    "/orgs/{name}/policies/delete": "Delete policy | Policy deleted.",
    "/orgs/{name}/projects": "Upload lock file",
    "/orgs/{name}/publishers": "Add trusted publisher | Trusted publisher added.",
    "/orgs/{name}/publishers remove": "Remove trusted publisher | Trusted publisher removed.",
    "/orgs/{name}/publishers revoke": "Revoke fetch access | Fetch access revoked.",
    "/orgs/{name}/publishing": "Save publishing rules | Publishing rules saved.",
    "/setup/key": "Generate API key",
    "/staged/{repository}/{name}/{version}": "Approve release",
    "/staged/{repository}/{name}/{version} reject": "Reject release",
    "approvals": "Save required approvals | Required approvals saved.",
    "disown": "Remove owner | Owner removed.",
    "owner": "Add owner | Owner added.",
    "projects revoke": "Revoke acceptance",
    "publisher": "Add trusted publisher | Trusted publisher added.",
    "restore": "Restore release | Release restored.",
    "retention": "Preview retention policy",
    "retention inherit": "Use organization policy | The organization's retention policy applies.",
    "retention keep_all": "Keep all releases | All releases are retained.",
    "retention remove": "Remove retention policy | Retention policy removed.",
    "retention save": "Save retention policy | Retention policy saved.",
    "retire": "Retire release | Release retired.",
    "secret-scan": "Save exemptions | Secret scan exemptions saved.",
    "trusted-only": "Change restriction | Publishing restriction changed.",
    "unpublisher": "Remove trusted publisher | Trusted publisher removed.",
    "unretire": "Unretire release | Release {version} is no longer retired.",
    "webhooks": "Add webhook",
    "{id} again": "Redeliver event | Delivery queued.",
    "{id} off": "Disable webhook | Webhook disabled.",
    "{id} on": "Enable webhook | Webhook enabled.",
    "{id} remove": "Remove webhook | Webhook removed.",
    "{id} secret": "Rotate webhook secret",
    "{id} test": "Send test event | Delivery queued.",
    "{project}": "Accept advisory",
    "{project} remove": "Remove project",
    "{project} revoke": "Revoke acceptance",
}
"""`BUTTON | CONFIRMATION`, by route or its last segment, and then by the value of the `act` field.

A handler with several outcomes passes its own confirmation to `pages.redirect`.
"""


def _find(call: Call) -> str:
    pattern = re.sub(r"{(act|action)}", lambda found: call.path[found[1]], call.route.pattern)
    last, act = pattern.rpartition("/")[2], call.body.get("act")
    keys = (f"{pattern} {act}", pattern, f"{last} {act}", last)
    return next((ACTIONS[key] for key in keys if key in ACTIONS), "")


def label(call: Call) -> str:
    """Return the text of the form's button."""
    if "/members" in call.route.pattern and not call.body.get("role"):
        return "Remove member"
    return _find(call).partition(" | ")[0] or "Submit form"


def confirmation(call: Call) -> str:
    """Return the message after the form has succeeded. It is empty for a step of a sign-in."""
    message = _find(call).partition(" | ")[2]
    return re.sub(
        r"{(\w+)}", lambda found: " ".join(str(call.parameter(found[1])).split())[:100], message
    )
