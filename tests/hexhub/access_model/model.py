"""A model of the documented access rules. It imports nothing from HexHub.

The model is an upper bound: the hub may refuse an operation for reasons that are not modeled, but
must never accept one that the model forbids.
"""

from __future__ import annotations

from dataclasses import dataclass, field

ORG, PUBLIC = "acme", "hexpm"
ROLES = (None, "read", "write", "admin")
PRESET_ACTIONS = {
    "fetch-packages": {"fetch named"},
    "publish-only": {"authenticate", "fetch", "fetch named", "publish"},
}


@dataclass(eq=False)
class Publisher:
    source: str
    creators: frozenset
    fetches: bool
    personal_owner: str | None
    """The user whose ownership of a public package the publisher depends on."""

    def __repr__(self):
        return self.source


@dataclass(eq=False)
class Credential:
    label: str
    secret: str
    people: frozenset
    """The users who are accountable for it."""
    owner: str | None = None
    only_package: Package | None = None
    publisher: Publisher | None = None
    source: Credential | None = None
    """The credential that was exchanged for this token."""
    revoked: bool = False
    left: bool = False
    """Whether this token's owner has left the organization since it was issued."""
    admin: str | None = None
    """`admin` or `admin:read`, for a key that has only this permission."""
    preset: str | None = None
    """`publish-only`, or `fetch-packages` for the package `sdk`."""

    def __repr__(self):
        return self.label


@dataclass
class Content:
    tarball: bytes
    docs: bytes | None = None
    # The remaining fields apply while the content is staged.
    docs_only: bool = False
    needed: int = 0
    authors: frozenset = frozenset()
    manual: frozenset = frozenset()
    """The parts (`tarball`, `docs`) that no CI job uploaded."""
    approvals: set = field(default_factory=set)


class Package:
    """A package name in a repository, whether or not it has releases."""

    def __init__(self, repository, name):
        self.repository, self.name = repository, name
        self.private = repository == ORG
        self.reserved = set()
        self.clear()

    def clear(self):
        self.served, self.staged, self.owners, self.publishers = {}, {}, set(), []
        self.trusted_only, self.approvals = False, 0

    @property
    def governed(self):
        """Whether the organization's rules apply."""
        return self.private or ORG in self.owners

    def __repr__(self):
        return f"{self.repository}/{self.name}"


@dataclass(eq=False)
class Invitation:
    sender: str
    role: str
    token_hash: str = field(repr=False)
    recipient: str | None = None
    canceled: bool = False


@dataclass(eq=False)
class PasswordLink:
    issuer: str
    path: str = field(repr=False)
    canceled: bool = False


class Model:
    def __init__(self, roles, names):
        self.roles = dict(roles)
        self.blocked_by = {user: set() for user in roles}
        self.packages = {(r, name): Package(r, name) for r in (ORG, PUBLIC) for name in names}
        self.credentials = []
        self.invitations, self.in_file = [], set()
        self.approvals, self.hub_admins = 0, {"root"}
        self.password_links, self.scim_token_creator = [], None
        self.in_group = {"oidc": False, "scim": False}
        self.removed_by_scim = False
        self.deleted = {}
        """Whether the suspension remains, for each deleted user who has not returned."""

    # Permissions

    def is_active(self, user):
        return not self.blocked_by.get(user)

    def has_role(self, owner, role):
        actual = "write" if owner == ORG else self.roles.get(owner)
        return self.is_active(owner) and ROLES.index(actual) >= ROLES.index(role)

    def owns(self, owner, package, role):
        if not self.is_active(owner) or (package.private and not self.has_role(owner, "read")):
            return False
        if owner != ORG and owner in package.owners:
            return role != "admin" or not package.governed or self.has_role(owner, "read")
        return package.governed and self.has_role(owner, role)

    def allows(self, credential, action, package=None):
        if credential.source is not None:
            lost = credential.revoked or (credential.left and action.startswith("fetch"))
            return not lost and self.allows(credential.source, action, package)
        if credential.preset and action not in PRESET_ACTIONS[credential.preset]:
            return False
        action = "fetch" if action == "fetch named" else action
        if credential.publisher is not None:
            return self._allows_job(credential.publisher, action, package)
        owner, narrow = credential.owner, credential.only_package
        if credential.revoked or not self.is_active(owner):
            return False
        if credential.admin or action in ("admin", "admin:read"):
            granted = credential.admin and action in (credential.admin, "admin:read")
            return bool(granted) and owner in self.hub_admins
        if action in ("publish", "revert", "manage"):
            if narrow not in (None, package):
                return False
            if action == "publish" and not package.private and not package.served:
                return True
            return self.owns(owner, package, "admin" if action == "manage" else "write")
        return {
            "authenticate": True,
            "create key": not narrow,
            # As on hex.pm, a package key can read the API as its owner.
            "list members": self.has_role(owner, "read"),
            "fetch": not narrow and self.has_role(owner, "read"),
            "administer": not narrow and self.has_role(owner, "admin"),
        }[action]

    def _allows_job(self, publisher, action, package):
        home = next((p for p in self.packages.values() if publisher in p.publishers), None)
        if home is None or not self.is_active(publisher.personal_owner):
            return False
        allowed = {"authenticate": True, "fetch": publisher.fetches, "publish": package is home}
        return allowed.get(action, False)

    # Users

    def block(self, user, reason):
        self.blocked_by[user].add(reason)
        self._cancel_pending(user, self.packages.values())
        self.cancel_password_links(user)
        self.sign_out(user)

    def sign_out(self, user):
        for credential in self.credentials:
            credential.revoked |= credential.source is not None and credential.owner == user

    def revoke_keys(self, owner):
        for credential in self.credentials:
            credential.revoked |= credential.owner == owner

    def cancel_password_links(self, issuer):
        for link in self.password_links:
            link.canceled |= link.issuer == issuer

    def report_group(self, user, source, listed):
        """One source lists or omits the mapped group. A former member's ownerships are retained."""
        if source == "scim" and listed != self.in_group["scim"]:
            self.removed_by_scim = not listed
        self.in_group[source] = listed
        self.in_group["oidc"] &= not self.removed_by_scim
        self.roles[user] = "write" if any(self.in_group.values()) else None

    def assign_role(self, user, role):
        if self.roles[user] != role:
            for invitation in self.invitations:
                invitation.canceled |= invitation.recipient == user
        self.roles[user] = role

    def remove_member(self, user):
        self.roles[user] = None
        for credential in (each for each in self.credentials if each.owner == user):
            credential.left = True
            credential.revoked |= credential.preset == "fetch-packages"
            credential.revoked |= bool(credential.only_package and credential.only_package.private)
        self._cancel_pending(user, [each for each in self.packages.values() if each.governed])
        for package in self.packages.values():
            if package.private:
                package.owners.discard(user)

    def _cancel_pending(self, user, packages):
        for invitation in self.invitations:
            invitation.canceled |= invitation.sender == user
        for package in packages:
            for content in package.staged.values():
                content.approvals.discard(user)

    # Releases

    def needed(self, package):
        return max(package.approvals, self.approvals if package.governed else 0)

    def _manual_parts(self, credential, package, part):
        is_job = (credential.source or credential).publisher is not None
        assert is_job or not package.trusted_only, f"{package} accepts trusted publishers only"
        return frozenset(() if is_job else (part,))

    def publish(self, credential, package, version, tarball):
        assert version not in package.reserved, "a removed version was published again"
        manual = self._manual_parts(credential, package, "tarball")
        package.staged.pop(version, None)
        if needed := self.needed(package):
            package.staged[version] = Content(
                tarball, needed=needed, authors=credential.people, manual=manual
            )
            return
        if not package.private and not package.served:
            package.owners = {credential.owner}
        earlier = package.served.get(version)
        package.served[version] = Content(tarball, earlier.docs if earlier else None)

    def upload_docs(self, credential, package, version, docs):
        manual = self._manual_parts(credential, package, "docs")
        staged = package.staged.pop(version, None)
        if staged is None or staged.docs_only:
            served = package.served[version]
            if not self.needed(package):
                served.docs = docs
                return
            staged = Content(served.tarball, docs_only=True, needed=self.needed(package))
        staged.docs, staged.approvals = docs, set()
        staged.authors |= credential.people
        staged.manual = staged.manual - {"docs"} | manual
        package.staged[version] = staged

    def approve(self, user, package, version, *, published):
        staged = package.staged[version]
        assert user not in staged.authors, f"{user} approved their own upload"
        assert not package.governed or self.has_role(user, "read"), "a non-member approved"
        assert not (package.trusted_only and staged.manual), "a manual upload was approved"
        staged.approvals.add(user)
        if published:
            valid = [each for each in staged.approvals if self.owns(each, package, "admin")]
            assert len(valid) >= max(staged.needed, self.needed(package)), "too few approvals"
            if staged.docs is None and version in package.served:
                staged.docs = package.served[version].docs  # a replacement keeps the docs
            package.served[version] = package.staged.pop(version)

    def revert(self, package, version):
        staged = package.staged.pop(version, None)
        if staged is None or staged.docs_only:
            del package.served[version]
            if not package.served and package.private:
                package.owners = set()
            elif not package.served:
                package.clear()

    def remove(self, package, version):
        package.reserved.add(version)
        package.staged.pop(version, None)
        if package.served.pop(version, None) and not package.served:
            package.clear()

    def move(self, package, target):
        assert not target.reserved & package.served.keys(), "a move revived a removed version"
        target.served = package.served
        target.reserved |= package.reserved
        target.trusted_only |= package.trusted_only
        target.approvals = max(target.approvals, package.approvals)
        # One of the two repositories is private, so every owner needs a membership.
        owners = {each for each in package.owners - {ORG} if self.has_role(each, "read")}
        target.owners = owners if target.private else owners or {ORG}
        if not target.governed:  # it retains the organization's requirement as its own
            target.approvals = max(target.approvals, self.needed(package))
        for publisher in package.publishers:
            if self.is_active(publisher.personal_owner):
                publisher.personal_owner = None
                target.publishers.append(publisher)
        package.clear()
