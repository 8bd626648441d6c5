"""Random sequences of access-control operations, checked against the independent `model`.

Credentials act over HTTP. The operator, the SCIM directory and browser flows call the domain layer.
"""

import asyncio
import json
from collections import Counter
from contextlib import AsyncExitStack
from itertools import count
from random import Random
from unittest import mock

import pytest
from hypothesis import HealthCheck, Phase, note, seed, settings, strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    rule,
    run_state_machine_as_test,
)

from hexhub import schema
from hexhub.domain.accounts import (
    bulk_revocation,
    invitations,
    organizations,
    sessions,
    suspension,
    users as user_accounts,
)
from hexhub.domain.auth import keys
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import scim_token
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.lifecycle import access_review, accounts, package_moves, removals
from hexhub.domain.sso import group_roles, identities, scim
from hexhub.domain.trusted_publishing import issuers, publishers
from hexhub.errors import HubError
from hexhub.services.accounts import pending_revocations
from tests.hexhub import hubs, packages
from tests.hexhub.access_model.model import (
    ORG,
    PUBLIC,
    Credential,
    Invitation,
    Model,
    PasswordLink,
    Publisher,
)
from tests.hexhub.grants import code, second_factor
from tests.hexhub.orphans import orphans
from tests.hexhub.sites.api.ci_jobs import Job
from tests.support.issuer import issuing

ROLES = {"ann": "admin", "bob": "admin", "cyd": "write", "dee": None, "fay": "write"}
BEFORE_SSO = "fay"
"""This account is older than its SCIM user, and is never linked."""
GROUP, IN_GROUP = "developers", "eli"
"""A mapped group, and the user whose only role comes from it."""
NAMES, VERSIONS = ("core", "acorn"), ("1.0.0", "1.1.0")
PROVIDER = "https://sso.example.org"
HEX_CLIENT = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"
PROBES = {
    "authenticate": "/api/packages",
    "fetch": "/repos/acme/tarballs/payroll-1.0.0.tar",
    "fetch named": "/repos/acme/tarballs/sdk-1.0.0.tar",
    "list members": "/api/orgs/acme/members",
    "administer": "/api/orgs/acme/invitations",
}
PRESETS = {
    "fetch-packages": [{"domain": "fetch", "resource": "acme/sdk"}],
    "publish-only": [{"domain": "releases"}, {"domain": "repositories"}],
}

OPERATIONS = []


def operation(method):
    """Register a method that picks its arguments and returns whether the hub accepted them."""
    OPERATIONS.append(method)
    return method


def api(package, version=None):
    path = f"/api/repos/{package.repository}/packages/{package.name}"
    return f"{path}/releases/{version}" if version else path


class AccessControl(RuleBasedStateMachine):
    def __init__(self, folder, accepted):
        super().__init__()
        self.folder, self.accepted = folder, accepted
        self.loop, self.stack = asyncio.new_event_loop(), AsyncExitStack()
        self.wait = self.loop.run_until_complete
        self.model = Model(ROLES | {"root": "admin", IN_GROUP: None}, NAMES)
        self.packages = list(self.model.packages.values())
        self.admin_keys = []
        self.credentials, self.logins, self.otp, self.serial = (
            self.model.credentials,
            {},
            {},
            count(),
        )

    def teardown(self):
        self.wait(self.stack.aclose())
        self.wait(self.loop.shutdown_default_executor())
        self.loop.close()

    @initialize(
        approvals=st.sampled_from((1, 0, 2)),
        trusted_only=st.booleans(),
        busy=st.sampled_from((True, False)),
    )
    def start(self, approvals, trusted_only, busy):
        """Start with one credential of each kind, so that short runs reach their combinations."""
        if busy:  # revocations stay pending until `rewrite_credentials`
            self.stack.enter_context(mock.patch.object(bulk_revocation, "IMMEDIATE_ROWS_MAX", 0))
        self.hub = self.wait(self.stack.enter_async_context(hubs.running(self.folder)))
        self.ci = Job(self.hub, self.wait(self.stack.enter_async_context(issuing())))
        assert self.operate(issuers.add, "ci", self.ci.issuer.url, "github")
        self._create_users()
        ann, bob = self.logins["ann"], self.logins["bob"]
        core, acorn = self.model.packages[ORG, "core"], self.model.packages[PUBLIC, "acorn"]
        for package in (core, acorn):
            assert self._publish(ann, package, "1.0.0")
            assert self._add_publisher(ann, package, fetches=False)
        assert self._create_key(ann, "ann", acorn)
        assert self._create_key(bob, ORG, None)
        assert self._exchange_key(self.credentials[-1])
        assert self._exchange_key(bob, "repository:acme")
        for preset in ("publish-only", "fetch-packages"):
            assert self._create_key(bob, "bob", None, preset)
            assert self._exchange_key(self.credentials[-1], "repository:acme")
            for each in self.credentials[-2:]:
                assert self.attempt(each, "fetch named", None, PROBES["fetch named"], "GET")
        assert self._invite(bob, "admin")
        assert self._invite(ann, "admin", "dee")
        assert self._toggle_hub_admin("ann")
        assert self._issue_password_link(self.admin_keys[0])
        assert self._generate_scim_token(self.admin_keys[0])
        assert self._report_group("scim", listed=True)
        assert self._report_group("oidc", listed=True)
        assert self.attempt(ann, "manage", acorn, f"{api(acorn)}/owners/{IN_GROUP}", "PUT")
        acorn.owners.add(IN_GROUP)
        assert self._require_approvals(None, approvals)
        assert self._restrict(core, trusted_only)

    @rule(choice=st.integers(0, 2**32))
    def step(self, choice):
        """Choose uniformly. With one rule per operation, Hypothesis disables many in each run."""
        random = Random(f"{choice} {next(self.serial)}")
        frequent = [AccessControl.publish, AccessControl.approve]
        chosen = random.choice([*OPERATIONS, *(2 * frequent), AccessControl.remove_release])
        before, waits = self._access(), []
        self.hub.hub.store.on_revoked = waits.append
        self.accepted[chosen.__name__] += bool(chosen(self, random))
        lost = [before[key] for key in before.keys() - self._access().keys()]
        assert waits or not lost, f"{chosen.__name__} did not wait for all members: {lost}"

    def _access(self):
        """Return what the model allows each credential to do."""
        return {
            (id(credential), action): (credential, action)
            for credential in (*self.credentials, *self.admin_keys)
            for action in (*PROBES, "admin", "admin:read")
            if self.model.allows(credential, action)
        }

    def _create_users(self):
        self.root = self.wait(
            self.hub.user("root", admin=True, permissions=("api", "repositories", "hub"))
        )
        self.wait(self.hub.user(BEFORE_SSO))
        for user in (*ROLES, IN_GROUP):
            assert self._provision(user, active=True)
            assert user == BEFORE_SSO or self._link(user)
        members = {user: role for user, role in ROLES.items() if role}
        self.wait(self.hub.organization(ORG, self.root, **members))
        assert self.operate(group_roles.put, GROUP, ORG, "write")
        now = self.hub.hub.now()
        group = schema.ScimGroup(
            id=GROUP, display_name=GROUP, version=0, created_at=now, updated_at=now
        )
        self.wait(self.hub.hub.store.transact(scim.put_group, group, now))
        for name in ("payroll", "sdk"):
            self.wait(self.root.publish(packages.package(name), repository=ORG))
        for user in self.model.roles:
            self._create_login(user)
            self.otp[user] = self.wait(second_factor(self.hub, user))

    def _create_login(self, user):
        secret = self.wait(self.hub.key(user, "api", "repositories")).authorization
        self.logins[user] = Credential(user, secret, frozenset({user}), user)
        self.credentials.append(self.logins[user])

    # Driving the hub

    def operate(self, function, *arguments, origin=OPERATOR):
        """Run a domain function as the operator. Returns whether the hub accepted it."""
        name = f"{function.__module__.rpartition('.')[2]}.{function.__name__}"
        try:
            self.wait(self.hub.hub.store.transact(function, origin, *arguments, self.hub.hub.now()))
        except HubError as error:
            note(f"  {name}{arguments}: {error!r}")
            return False
        note(f"  {name}{arguments}")
        return True

    def attempt(self, credential, action, package, path, method="POST", **body):
        """Send a request. Returns the response if it succeeded, which the model must allow."""
        secret = self.otp.get(credential.owner)
        headers = {"x-hex-otp": code(self.hub, secret)} if secret else {}
        client = hubs.Person(self.hub, None, credential.secret)
        response = self.wait(client.request(method, path, headers=headers, **body))
        if method != "GET":
            note(f"  {credential}: {method} {path} {body.get('json', '')}: {response.status}")
        assert response.status < 500, self.hub.faults
        if response.status >= 400:
            return None
        assert self.model.allows(credential, action, package), f"{credential} must not {action}"
        return response

    def row(self, table, *key):
        with self.hub.hub.store.view() as view:
            return view.get(table, *key)

    def pick_credential(self, random, action, package=None):
        """Prefer authorized credentials, because refused requests do not change the state."""
        allowed = [each for each in self.credentials if self.model.allows(each, action, package)]
        return random.choice(allowed if allowed and random.random() < 0.8 else self.credentials)

    def pick_package(self, random):
        used = [each for each in self.packages if each.served or each.staged or each.publishers]
        return random.choice(self.packages + 3 * used)

    def pick_release(self, random, *, staged=False):
        found = [
            (p, v) for p in self.packages for v in (p.staged if staged else p.served | p.staged)
        ]
        return random.choice(found or [(self.packages[0], VERSIONS[0])])

    # Users

    @operation
    def invite(self, random):
        return self._invite(
            self.pick_credential(random, "administer"),
            random.choice(("write", "admin")),
            random.choice([None, *(user for user in ROLES if not self.model.roles[user])]),
        )

    def _invite(self, credential, role, recipient=None):
        name = recipient or f"guest{next(self.serial)}"
        body = {"email": f"{name}@example.org", "role": role}
        if done := self.attempt(credential, "administer", None, PROBES["administer"], json=body):
            token_hash = self.row(schema.Invitation, ORG, body["email"]).token_hash
            self.model.invitations.append(Invitation(credential.owner, role, token_hash, recipient))
        return done

    @operation
    def accept_invitation(self, random):
        invitation = random.choice(self.model.invitations)
        users = [
            user
            for user in ROLES
            if self.model.is_active(user) and not self.model.has_role(user, invitation.role)
        ]
        user = random.choice(users or ["root"])
        if done := self.operate(invitations.accept, invitation.token_hash, user):
            assert not invitation.canceled, f"{invitation} was accepted"
            assert self.model.has_role(invitation.sender, "admin"), f"{invitation} was accepted"
            invitation.canceled, self.model.roles[user] = True, invitation.role
        return done

    @operation
    def assign_role(self, random):
        user, role = random.choice(list(ROLES)), random.choice(("read", "write", "admin"))
        change = organizations.set_role if self.model.roles[user] else organizations.add_member
        if done := self.operate(change, ORG, user, role):
            self.model.assign_role(user, role)
        return done

    @operation
    def delete_after_suspension(self, random):
        user, source = f"gus{next(self.serial)}", random.choice((None, "administrator", "scim"))
        if is_older := random.random() < 0.5:
            self.wait(self.hub.user(user))
        assert self._provision(user, active=True)
        assert is_older or self._link(user)
        if source == "scim":
            assert self.operate(scim.delete_user, PROVIDER, user)
        elif source:
            assert self.operate(suspension.suspend, user)
        assert self.operate(accounts.delete, user)
        self.model.deleted[user] = source is not None
        return True

    @operation
    def return_after_deletion(self, random):
        if not self.model.deleted:
            return False
        user = random.choice(list(self.model.deleted))
        if random.random() < 0.3:
            assert self.operate(accounts.resume, user) == self.model.deleted[user]
            self.model.deleted[user] = False
        assert self._provision(user, active=True, login=f"{user}_again")
        has_returned = self.row(schema.User, f"{user}_again") is not None
        assert has_returned != self.model.deleted[user]
        if has_returned:
            del self.model.deleted[user]
        return True

    @operation
    def link_or_unlink(self, random):
        user = random.choice(list(ROLES))
        return self.operate(identities.unlink, user) or self._link(user)

    def _link(self, user):
        def sign_in(tx, origin, username, now):
            identities.link(tx, origin, username, PROVIDER, username, username, now)
            scim.record_claim(tx, PROVIDER, username, username, now)

        return user != BEFORE_SSO and self.model.is_active(user) and self.operate(sign_in, user)

    @operation
    def scim(self, random):
        user = random.choice(list(ROLES))
        if "scim" in self.model.blocked_by[user] and random.random() < 0.8:
            if done := self._provision(user, active=True):
                own_token = self.model.scim_token_creator == user
                assert not own_token or "deleted" in self.model.blocked_by[user], "own token"
                self.model.blocked_by[user].discard("scim")
            return done
        before = self.row(schema.ScimUser, user)
        if random.random() < 0.5:
            done = self._provision(user, active=False)
        else:
            done = self.operate(scim.delete_user, PROVIDER, user)
        if done and (user != BEFORE_SSO or (before and before.is_active)):
            self.model.block(user, "scim")
        return done

    def _provision(self, user, *, active, login=None):
        before, now = self.row(schema.ScimUser, user), self.hub.hub.now()
        row = schema.ScimUser(
            id=user,
            user_name=f"{login or user}@example.org",
            attributes={"emails": [{"value": f"{user}@example.org"}]} if login else {},
            external_id=user,
            active=active,
            version=before.version if before else 0,
            created_at=now,
            updated_at=now,
        )
        return self.operate(scim.put_user, PROVIDER, row, origin=scim_token.ORIGIN)

    @operation
    def report_group(self, random):
        return self._report_group(random.choice(("oidc", "scim")), listed=random.random() < 0.5)

    def _report_group(self, source, *, listed):
        def report(tx, origin, source, listed, now):
            if source == "oidc":
                group_roles.apply(tx, IN_GROUP, [GROUP] * listed, source, now)
            else:
                group, change = scim.find_group(tx, GROUP), "add" if listed else "remove"
                scim.change_members(tx, [IN_GROUP], PROVIDER, group, change, now)

        assert self.operate(report, source, listed)
        self.model.report_group(IN_GROUP, source, listed)
        return True

    @operation
    def suspend_or_resume(self, random):
        user = random.choice(list(ROLES))
        reasons = self.model.blocked_by[user]
        if reasons and random.random() < 0.8:
            if done := self.operate(suspension.resume, user):
                reasons.discard("administrator" if "administrator" in reasons else "scim")
        elif done := self.operate(suspension.suspend, user):
            self.model.block(user, "administrator")
        return done

    @operation
    def sign_out(self, random):
        user = random.choice(list(ROLES))
        if random.random() < 0.5:
            done = self.operate(sessions.sign_out, user)
        else:
            done = self.operate(user_accounts.set_password, user, f"hash{next(self.serial)}")
        if done:
            self.model.sign_out(user)
        return done

    @operation
    def disable_or_revoke_all_keys(self, random):
        user = random.choice([user for user in ROLES if self.model.is_active(user)] or [None])
        if user is None:
            return False
        if random.random() < 0.5:
            assert self.operate(keys.revoke_all, f"user:{user}")
        else:
            assert self.operate(user_accounts.disable, user)
            self.model.block(user, "administrator")
            assert self.operate(user_accounts.enable, user)
            self.model.blocked_by[user].clear()
        self.model.revoke_keys(user)
        for key in self.admin_keys:
            key.revoked |= key.owner == user
        self._create_login(user)
        return True

    @operation
    def rewrite_credentials(self, random):
        self.wait(pending_revocations.rewrite_all(self.hub.hub.store, self.hub.hub.now))
        return True

    @operation
    def remove_user(self, random):
        user, delete = random.choice(list(ROLES)), random.random() < 0.2
        if delete and (done := self.operate(accounts.delete, user)):
            self.model.block(user, "deleted")
        else:
            done = self.operate(organizations.remove_member, ORG, user)
        if done:
            self.model.remove_member(user)
        return done

    @operation
    def move_and_prune(self, random):
        package = self.model.packages[ORG, random.choice(NAMES)]
        if not package.served:
            return False
        target, protections = (
            self.model.packages[PUBLIC, package.name],
            {package.name: {"trusted_only": True}},
        )
        self._apply(random, packages=protections)
        package.trusted_only = True
        if done := self._move(package):
            self._apply(random, packages=protections)
            assert self.row(schema.Package, PUBLIC, target.name).trusted_only
        self._apply(random)
        package.trusted_only = False
        return done

    @operation
    def apply_with_prune(self, random):
        return self._apply(random)

    def _apply(self, random, **items):
        users = [user for user in ROLES if self.model.is_active(user) and random.random() < 0.8]
        members = {user: random.choice(("write", "admin", "admin")) for user in users}
        file = json.dumps(
            {"organizations": {ORG: {"members": members | {"root": "admin"}, **items}}}
        )
        response = self.wait(
            self.root.put("/api/admin/configuration?prune=true", data=file.encode())
        )
        note(f"  apply {members}: {response.status}")
        assert response.status == 200, response.body
        for user in self.model.in_file - members.keys():
            self.model.remove_member(user)
        for user, role in members.items():
            self.model.assign_role(user, role)
        self.model.in_file = set(members)
        return True

    @operation
    def promote_or_demote(self, random):
        return self._toggle_hub_admin(random.choice(("ann", "bob")))

    def _toggle_hub_admin(self, user):
        if not self.operate(user_accounts.set_admin, user, user not in self.model.hub_admins):
            return False
        self.model.hub_admins ^= {user}
        self.model.cancel_password_links(user)
        for key in self.admin_keys:
            key.revoked |= key.owner == user
        for level in ("admin", "admin:read") if user in self.model.hub_admins else ():
            secret = self.wait(self.hub.key(user, level)).authorization
            self.admin_keys.append(
                Credential(f"{level} of {user}", secret, frozenset({user}), user, admin=level)
            )
        return True

    # Credentials

    @operation
    def issue_password_link(self, random):
        return self._issue_password_link(random.choice(self.admin_keys))

    def _issue_password_link(self, key):
        if response := self.attempt(key, "admin", None, "/api/admin/users/root/password", json={}):
            path = response.value["link"].removeprefix(self.hub.hub.url)
            self.model.password_links = [PasswordLink(key.owner, path)]
        return response

    @operation
    def generate_scim_token(self, random):
        return self._generate_scim_token(random.choice(self.admin_keys))

    def _generate_scim_token(self, key):
        """The route needs a configured SSO provider, which this hub does not have."""
        if not self.model.allows(key, "admin"):
            return False
        origin = Origin(Actor(user=self.row(schema.User, key.owner)), operator=True)
        self.model.scim_token_creator = key.owner
        return self.operate(scim_token.replace, f"hash{next(self.serial)}", origin=origin)

    @operation
    def create_key(self, random):
        credential = self.pick_credential(random, "create key")
        if credential.owner == ORG or random.random() < 0.5:
            return self._create_key(credential, ORG, None)
        if random.random() < 0.4:
            return self._create_key(credential, credential.owner, None, random.choice([*PRESETS]))
        return self._create_key(
            credential, credential.owner, random.choice((None, self.pick_package(random)))
        )

    def _create_key(self, credential, owner, package, preset=None):
        wanted = [{"domain": "api"}, {"domain": "repositories"}]
        action, path = "create key", "/api/keys"
        if owner == ORG:
            wanted = [{"domain": "api"}, {"domain": "repository", "resource": ORG}]
            action, path = "administer", "/api/orgs/acme/keys"
        elif package:
            wanted = [{"domain": "package", "resource": str(package)}]
        body = {"name": f"key{next(self.serial)}", "permissions": PRESETS.get(preset, wanted)}
        if response := self.attempt(credential, action, None, path, json=body):
            self.credentials.append(
                Credential(
                    body["name"],
                    response.value["secret"],
                    credential.people,
                    owner,
                    package,
                    preset=preset,
                )
            )
        return response

    @operation
    def revoke_key(self, random):
        key = random.choice([each for each in self.credentials if each.label.startswith("key")])
        owner = f"{'org' if key.owner == ORG else 'user'}:{key.owner}"
        done = self.operate(keys.revoke, owner, key.label)
        key.revoked |= done
        return done

    @operation
    def exchange_key(self, random):
        return self._exchange_key(
            random.choice([each for each in self.credentials if not each.source]),
            random.choice(("api", "repository:acme")),
        )

    def _exchange_key(self, key, scope="api"):
        body = {"grant_type": "client_credentials", "client_id": HEX_CLIENT, "scope": scope}
        response = self.wait(
            self.hub.nobody.post("/api/oauth/token", body | {"client_secret": key.secret})
        )
        if done := response.status == 200:
            secret = f"Bearer {response.value['access_token']}"
            self.credentials.append(
                Credential(f"token of {key}", secret, key.people, key.owner, source=key)
            )
        return done

    @operation
    def add_publisher(self, random):
        package = self.pick_package(random)
        return self._add_publisher(
            self.pick_credential(random, "manage", package), package, fetches=random.random() < 0.7
        )

    def _add_publisher(self, credential, package, *, fetches):
        source = f"acme/source{next(self.serial)}"
        body = {"issuer": "ci", "claims": {"repository": source}, "repositories": [ORG] * fetches}
        if not self.attempt(credential, "manage", package, f"{api(package)}/publishers", json=body):
            return False
        fetches = (fetches or package.private) and self.model.allows(credential, "fetch")
        personal = not package.private and credential.owner in package.owners
        publisher = Publisher(
            source, credential.people, fetches, credential.owner if personal else None
        )
        package.publishers.append(publisher)
        assert self._run_job(publisher), "the job of an accepted publisher got no key"
        return True

    @operation
    def run_job(self, random):
        """Includes the jobs of publishers that no longer exist."""
        return self._run_job(
            random.choice([each.publisher for each in self.credentials if each.publisher])
        )

    def _run_job(self, publisher):
        source, run = publisher.source, str(next(self.serial))
        workflow = f"{source}/.github/workflows/publish.yml@refs/tags/v1.0.0"
        response = self.wait(
            self.ci.exchange(repository=source, workflow_ref=workflow, jti=run, run_id=run)
        )
        if done := response.status == 200:
            self.credentials.append(
                Credential(
                    f"job of {source}",
                    response.value["token"],
                    publisher.creators,
                    publisher=publisher,
                )
            )
        return done

    # Protections

    @operation
    def require_approvals(self, random):
        return self._require_approvals(
            random.choice((None, self.pick_package(random))), random.choice((0, 1, 2))
        )

    def _require_approvals(self, package, number):
        where = (package.repository, package.name) if package else (ORG, "")
        if done := self.operate(publishing_rules.change, *where, {"approvals": number}):
            (package or self.model).approvals = number
        return done

    @operation
    def restrict_to_trusted_publishers(self, random):
        package = self.pick_package(random)
        return self._restrict(package, not package.trusted_only)

    def _restrict(self, package, only):
        if done := self.operate(publishers.restrict, package.repository, package.name, only):
            package.trusted_only = only
        return done

    # Releases

    @operation
    def publish(self, random):
        package = self.pick_package(random)
        return self._publish(
            self.pick_credential(random, "publish", package), package, random.choice(VERSIONS)
        )

    def _publish(self, credential, package, version):
        tarball = packages.package(package.name, version, str(next(self.serial)))
        note(f"  version {version}")
        if done := self.attempt(
            credential, "publish", package, f"{api(package)}/releases", data=tarball
        ):
            self.model.publish(credential, package, version, tarball)
        return done

    @operation
    def upload_docs(self, random):
        package, version = self.pick_release(random)
        credential, docs = (
            self.pick_credential(random, "publish", package),
            packages.docs(str(next(self.serial))),
        )
        if done := self.attempt(
            credential, "publish", package, f"{api(package, version)}/docs", data=docs
        ):
            self.model.upload_docs(credential, package, version, docs)
        return done

    @operation
    def approve(self, random):
        package, version = self.pick_release(random, staged=True)
        return self._approve(self.pick_credential(random, "manage", package), package, version)

    def _approve(self, credential, package, version):
        if response := self.attempt(
            credential, "manage", package, f"{api(package, version)}/approve", json={}
        ):
            self.model.approve(credential.owner, package, version, published=response.status == 200)
        return response

    @operation
    def revert(self, random):
        package, version = self.pick_release(random)
        credential = self.pick_credential(random, "revert", package)
        if done := self.attempt(credential, "revert", package, api(package, version), "DELETE"):
            self.model.revert(package, version)
        return done

    @operation
    def remove_release(self, random):
        package, version = self.pick_release(random)
        if list(package.served) == [version] and random.random() < 0.7:
            return False  # This would reserve the name for the rest of the run.
        if done := self.operate(
            removals.remove_release, package.repository, package.name, version, "test"
        ):
            self.model.remove(package, version)
        return done

    @operation
    def move(self, random):
        return self._move(self.pick_package(random))

    def _move(self, package):
        target = self.model.packages[PUBLIC if package.private else ORG, package.name]
        if done := self.operate(
            package_moves.move, package.repository, package.name, target.repository
        ):
            self.model.move(package, target)
            with self.hub.hub.store.view() as view:
                rows = view.scan(schema.Owner, target.repository, target.name)
                assert {row.username for row in rows} <= target.owners
        return done

    # Invariants

    @invariant()
    def no_credential_exceeds_its_source_or_outlives_its_user(self):
        for credential in self.credentials:
            for action, path in PROBES.items():
                if not self.model.allows(credential, action):
                    self.attempt(credential, action, None, path, "GET")

    @invariant()
    def active_members_keep_their_access(self):
        for user, credential in self.logins.items():
            if self.model.has_role(user, "read"):
                for action in PROBES if user == "root" else ("list members",):
                    assert self.attempt(credential, action, None, PROBES[action], "GET"), user

    @invariant()
    def only_admin_keys_of_active_administrators_reach_the_admin_api(self):
        for key in (*self.admin_keys, self.logins["ann"], self.credentials[-1]):
            for level, path in (("admin", "setup"), ("admin:read", "whoami")):
                accepted = self.attempt(key, level, None, f"/api/admin/{path}", "GET")
                assert bool(accepted) == self.model.allows(key, level), key

    @invariant()
    def grants_are_canceled_or_listed(self):
        for link in self.model.password_links:
            assert self.wait(self.hub.nobody.get(link.path)).status == (
                404 if link.canceled else 200
            )
        with self.hub.hub.store.view() as view:
            report = access_review.of_user(view, self.model.scim_token_creator, self.hub.hub.now())
        assert "SCIM" in [grant["name"] for grant in report["grants"]]

    @invariant()
    def no_canceled_invitation_is_open(self):
        with self.hub.hub.store.view() as view:
            valid = {row.token_hash for row in invitations.pending(view, ORG, self.hub.hub.now())}
        assert not [
            each for each in self.model.invitations if each.canceled and each.token_hash in valid
        ]

    @invariant()
    def authors_cannot_approve(self):
        for package in self.packages:
            for version, content in package.staged.items():
                for user in sorted(content.authors):
                    assert not self._approve(self.logins[user], package, version)

    @invariant()
    def exactly_the_admitted_content_is_served(self):
        for package in self.packages:
            base = "/repos/acme" if package.private else ""
            for version in VERSIONS:
                content, name = package.served.get(version), f"{package.name}-{version}"
                for path, expected in (
                    (f"{base}/tarballs/{name}.tar", content and content.tarball),
                    (f"{base}/docs/{name}.tar.gz", content and content.docs),
                ):
                    response = self.wait(self.root.get(path))
                    assert (response.body if response.status == 200 else None) == expected, path

    @invariant()
    def no_row_is_orphaned(self):
        with self.hub.hub.store.view() as view:
            pending = {row.owner for row in view.scan(schema.Revocations) if row.pending}
            assert [
                row
                for row in orphans(view)
                if not (isinstance(row, schema.Key | schema.Token) and row.owner in pending)
            ] == []


def explore(tmp_path, examples, steps):
    """Run the state machine. Returns how often the hub accepted each operation."""
    accepted, folders = Counter(), (tmp_path / str(n) for n in count())
    options = settings(
        max_examples=examples,
        stateful_step_count=steps,
        deadline=None,
        database=None,
        # Each example starts a hub, so shrinking would take minutes. The notes list every step.
        phases=(Phase.generate,),
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
    )
    run_state_machine_as_test(
        seed(1)(lambda: AccessControl(next(folders), accepted)), settings=options
    )
    return accepted


@pytest.mark.release
def test_short_sequences_match_the_model(tmp_path):
    assert explore(tmp_path, examples=4, steps=20).total() > 0


@pytest.mark.parametrize(
    "examples",
    [pytest.param(30, marks=pytest.mark.release), pytest.param(300, marks=pytest.mark.long)],
)
def test_all_operations_match_the_model(tmp_path, examples):
    accepted = explore(tmp_path, examples, steps=40)
    assert [each.__name__ for each in OPERATIONS if not accepted[each.__name__]] == []
