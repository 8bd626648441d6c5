"""Each notice, and the interfaces that can cause it.

A step is a method of `Interfaces` with its arguments, or a function that takes that object. mara
administers the hub and acme, and owns acme/core and hexpm/acorn. vera is acme's other administrator.
"""

import re
from dataclasses import dataclass, field

from msgspec.structs import replace

from hexhub.domain.core.change_notices import NoticeKind as Kind
from hexhub.domain.sso.group_roles import OIDC
from hexhub.schema import Identity, Release, User
from hexhub.services.sso import sso_group_roles
from tests.hexhub import grants
from tests.hexhub.browser import Browser
from tests.hexhub.cli.notices.notice_interfaces import PASSWORD
from tests.hexhub.hubs import Person
from tests.hexhub.packages import Requirement, package


@dataclass(frozen=True)
class Row:
    kind: Kind
    line: str
    """The only notice of each change, as the CLI prints it."""
    changes: list
    given: list = field(default_factory=list)


def run(line):
    return "socket", line


def commands(line):
    return [("socket", line), ("remote", line)]


def files(patch, *, plan=False):
    return [(each, patch) for each in ["file", "file_api", "file_automatic"] + ["file_plan"] * plan]


def acme(**patch):
    return {"organizations": {"acme": patch}}


def publish(name, repository="acme", version="1.0.0", **metadata):
    return "public_api", f"POST /repos/{repository}/publish", package(name, version, **metadata)


def remove_vera(form="form", *, plan=False):
    return [
        *commands("org member remove acme vera"),
        ("admin_api", "DELETE /orgs/acme/members/vera"),
        ("public_api", "DELETE /orgs/acme/members/vera"),
        (form, "/orgs/acme/members/vera", {"role": ""}),
        (form, "/admin/organizations/acme/members", {"who": "vera", "role": ""}),
        *files(acme(members={"vera": None}), plan=plan),
    ]


def set_role(who, form="form", *, plan=False):
    return [
        *commands(f"org member role acme {who} read"),
        ("admin_api", f"POST /orgs/acme/members/{who}", {"role": "read"}),
        ("public_api", f"POST /orgs/acme/members/{who}", {"role": "read"}),
        (form, f"/orgs/acme/members/{who}", {"role": "read"}),
        (form, "/admin/organizations/acme/members", {"who": who, "role": "read"}),
        *files(acme(members={who: "read"}), plan=plan),
    ]


def add_publisher(ref, *existing):
    job = {"issuer": "github", "claims": {"repository": "acme/core", "ref": ref}}
    return [
        *commands(f"{ADD_PUBLISHER} --claim ref={ref}"),
        ("admin_api", "POST /publishers/acme/core", job),
        ("public_api", f"POST {CORE}/publishers", job),
        *files(acme(publishers={"core": [*existing, job]})),
    ]


def move_core():
    return [
        *commands("package move acme/core hexpm"),
        ("admin_api", f"POST {CORE}/move", {"to": "hexpm"}),
    ]


async def vera_creates_a_key(via):
    await (await via.hub.key("vera", "api")).post("/api/orgs/acme/keys", {"name": "ci"})


async def renew_an_expiring_key(via):
    first = await via.mara.post("/api/keys", {"name": "first", "revoke_at": "2999-01-01T00:00:00Z"})
    holder = Person(via.hub, "mara", first.value["secret"])
    warnings = (await holder.post("/api/keys", {"name": "second"})).value["warnings"]
    return [f"warning: {each}" for each in warnings]


async def vera_publishes(via):
    await (await via.hub.key("vera", "api")).publish(package("birch"))


async def link_vera(via):
    now = via.hub.hub.now()
    row = Identity(
        id="1",
        issuer="https://old.test",
        subject="1",
        username="vera",
        created_at=now,
        signed_in_at=now,
    )
    await via.hub.hub.store.transact(lambda tx: tx.put(row))


async def invite_olaf(via):
    await via.public_api(
        "POST /orgs/acme/invitations", {"email": "olaf@example.org", "role": "admin"}
    )


async def administer_through_ops(via):
    hub = via.hub.hub
    await via.socket("sso map ops --admin")
    await hub.store.transact(lambda tx: tx.put(replace(tx.get(User, "mara"), admin=False)))
    await sso_group_roles.apply(hub.store, "mara", ["ops", "platform"], OIDC, hub.now())


async def end_first_sso_period(via):
    for line in ("sso exempt mara", "sso exempt vera", "sso require 2h", "sso require off"):
        await via.socket(line)
    via.hub.clock.advance(2 * 3600)


async def require_sso(via):
    await via.socket("sso require 30d")


async def enlarge_core(via):
    await via.hub.hub.store.transact(
        lambda tx: tx.put(replace(tx.get(Release, "acme", "core", "1.0.0"), size=1 << 20))
    )


async def cache_jason(via):
    for path in ("/packages/jason", "/tarballs/jason-1.0.0.tar"):
        assert (await via.mara.get(path)).status == 200
    await via.hub.hub.mirror.index.flush()


async def enable_two_factor(via):
    await Browser(via.hub).sign_in("mara", PASSWORD)
    await via.form("/dashboard/security/begin")
    page = await via.browser.get("/dashboard/security/setup")
    secret = re.search(r"<code>([A-Z2-7 ]{39})</code>", page.text)[1].replace(" ", "")
    return await via.form("/dashboard/security/confirm", {"code": grants.code(via.hub, secret)})


CORE = "/repos/acme/packages/core"
ADD_PUBLISHER = "publisher add acme/core --claim repository=acme/core"
CREATE_KEY = "key create ci --org acme"
TRUSTED_ONLY = [run(ADD_PUBLISHER), run("publisher only acme/core")]
SHARE_ACORN = run("package add-owner hexpm/acorn vera")
FETCH_SHOP = {"domain": "fetch", "resource": "acme/shop"}
FEW_APPROVERS = (
    "warning: Releases of {} need 1 approval. Eligible approvers: mara. Users cannot approve their own "
    "releases, and lowering the requirement takes 2 approvers. Add another administrator or full owner. "
    "Otherwise, only the hub's operator can approve their releases or lower the requirement, using the CLI."
)

ROWS = [
    Row(
        Kind.BROADER_PUBLISHER,
        "warning: A broader publisher still matches jobs without the new restrictions: "
        "acme/core for acme/core. To remove it, run: hexhub publisher remove acme/core {id}",
        [
            *add_publisher("refs/heads/main", {"claims": {"repository": "acme/core"}}),
            (
                "form",
                "/manage/acme/core/publisher",
                {"issuer": "github", "sources": "acme/core", "branch": "main"},
            ),
        ],
        given=[run(ADD_PUBLISHER)],
    ),
    Row(
        Kind.CANCELED_INVITATION,
        "note: The invitation of olaf to acme was canceled.",
        [
            *commands("org member add acme olaf"),
            ("admin_api", "POST /orgs/acme/members", {"name": "olaf", "role": "read"}),
            ("public_api", "POST /orgs/acme/members", {"name": "olaf", "role": "read"}),
            ("form", "/admin/organizations/acme/members", {"who": "olaf", "role": "read"}),
            *files(acme(members={"olaf": "read"})),
        ],
        given=[invite_olaf],
    ),
    Row(
        Kind.ENDED_SESSIONS, "note: Your other browser sessions were revoked.", [enable_two_factor]
    ),
    Row(
        Kind.EXISTING_PUBLISHER,
        "note: This publisher already exists as {id}, and is unchanged.",
        [run(ADD_PUBLISHER)],
        given=[run(ADD_PUBLISHER)],
    ),
    Row(
        Kind.REMAINING_PUBLISHER,
        "warning: The same jobs still have access through another publisher: "
        "acme/core for acme/core. To end that access too, run: hexhub publisher remove acme/core {id}",
        [
            *commands("publisher remove acme/core {last}"),
            ("admin_api", "DELETE /publishers/acme/core/{last}"),
            ("public_api", f"DELETE {CORE}/publishers/{{last}}"),
            ("form", "/manage/acme/core/unpublisher", {"id": "{last}"}),
        ],
        given=[run(ADD_PUBLISHER), run(f"{ADD_PUBLISHER} --workflow publish.yml")],
    ),
    Row(
        Kind.LITERAL_CLAIM,
        "warning: A claim matches only its exact value: `*` is not a wildcard.",
        add_publisher("refs/heads/*"),
    ),
    Row(
        Kind.MANAGED_ITEM,
        "warning: hub.yaml manages the role of vera in acme. "
        "Change that entry too, or the next apply restores its role.",
        [each for each in set_role("vera") if not each[0].startswith("file")],
        given=[("file", {})],
    ),
    Row(
        Kind.ORPHANED_PACKAGE,
        "warning: hexpm/birch has no active full owner. "
        "A hub administrator can run: hexhub package add-owner hexpm/birch USERNAME",
        [
            *commands("user suspend vera"),
            ("admin_api", "POST /users/vera/suspend"),
            ("form", "/admin/users/vera/suspend"),
        ],
        given=[vera_publishes],
    ),
    Row(
        Kind.REMAINING_GRANT,
        "warning: Created by vera and still active: key ci. "
        "To remove it, run: hexhub key revoke ci --org acme",
        remove_vera(),
        given=[vera_creates_a_key],
    ),
    Row(
        Kind.REMAINING_OWNERSHIP,
        "warning: vera can still publish hexpm/acorn as a direct owner. Remove the owner on the "
        "Manage tab, or run: hexhub package remove-owner hexpm/acorn vera",
        remove_vera(),
        given=[("public_api", "PUT /packages/acorn/owners/acme", {"transfer": True}), SHARE_ACORN],
    ),
    Row(
        Kind.REMAINING_SUSPENSION,
        "note: vera remains suspended, and cannot create another account with SSO. "
        "For a rehire, even one that the directory reactivates, run: hexhub user resume vera",
        [*commands("user delete vera --yes"), ("admin_api", "POST /users/vera/delete")],
        given=[link_vera, run("user suspend vera")],
    ),
    Row(
        Kind.LIMITED_EXPIRY,
        "warning: The new key expires at 2999-01-01 00:00 UTC, like the key that created it. "
        "For a later expiry, create the key on the website.",
        [renew_an_expiring_key],
    ),
    # The public API omits this note, because scripts read the output of `mix hex.user key`.
    Row(
        Kind.RENAMED_KEY,
        "note: The new key is named ci-2, because the key ci exists.",
        [
            *commands(f"{CREATE_KEY} --preset fetch"),
            ("admin_api", "POST /keys", {"name": "ci", "org": "acme"}),
            ("form", "/orgs/acme/keys", {"key": "ci", "preset": "fetch"}),
        ],
        given=[run(CREATE_KEY)],
    ),
    Row(
        Kind.SIMILAR_KEY,
        "note: The replacement ci-2 remains active.",
        [
            *commands("key revoke ci --org acme"),
            ("admin_api", "DELETE /keys/ci?org=acme"),
            ("public_api", "DELETE /orgs/acme/keys/ci"),
            ("form", "/orgs/acme/keys/revoke", {"key": "ci"}),
        ],
        given=[run(CREATE_KEY), run(CREATE_KEY)],
    ),
    Row(
        Kind.TOO_FEW_APPROVERS,
        "warning: Too few users can approve this release (required: 2, eligible: 1). Approvers are "
        "excluded if they uploaded it, started its CI run or set up the credential that published "
        "it. Add an administrator or a full owner, or have the operator run on a node: "
        "hexhub package approve acme/core 2.0.0",
        [publish("core", version="2.0.0")],
        given=[run("org publishing acme --approvals 2")],
    ),
    Row(
        Kind.UNMANAGED_ITEM,
        "note: Unmanaged members of acme: vera. A prune does not remove this access. "
        "List it in the file, or run: hexhub org member remove acme vera",
        [
            ("apply", acme(members={"mara": "admin"}), "--prune"),
            ("apply", acme(members={"mara": "admin"}), "--prune --plan"),
            ("admin_api", "PUT /configuration?prune=true", acme(members={"mara": "admin"})),
        ],
    ),
    Row(
        Kind.APPROVAL_LOCKOUT,
        FEW_APPROVERS.format("acme"),
        [
            *commands("org publishing acme --approvals 1"),
            ("admin_api", "PATCH /orgs/acme/publishing", {"approvals": 1}),
            ("public_api_with_code", "PATCH /orgs/acme/publishing", {"approvals": 1}),
            ("confirmed_form", "/orgs/acme/publishing", {"approvals": "1"}),
            *files(acme(publishing={"approvals": 1}), plan=True),
        ],
        given=[run("org member remove acme vera")],
    ),
    Row(
        Kind.APPROVAL_LOCKOUT,
        FEW_APPROVERS.format("acme"),
        [*remove_vera("confirmed_form", plan=True), *set_role("vera", "confirmed_form", plan=True)],
        given=[run("org publishing acme --approvals 1")],
    ),
    Row(
        Kind.APPROVAL_LOCKOUT,
        FEW_APPROVERS.format("hexpm/acorn"),
        [
            *commands("package publishing hexpm/acorn --approvals 1"),
            ("admin_api", "PATCH /repos/hexpm/packages/acorn/publishing", {"approvals": 1}),
            ("public_api_with_code", "PATCH /packages/acorn/publishing", {"approvals": 1}),
            ("confirmed_form", "/manage/hexpm/acorn/approvals", {"approvals": "1"}),
            *files({"packages": {"acorn": {"approvals": 1}}}, plan=True),
        ],
    ),
    Row(
        Kind.APPROVAL_LOCKOUT,
        FEW_APPROVERS.format("hexpm/acorn"),
        [
            *commands("package remove-owner hexpm/acorn vera"),
            ("admin_api", "DELETE /repos/hexpm/packages/acorn/owners/vera"),
            ("public_api", "DELETE /packages/acorn/owners/vera"),
            ("public_api", "PUT /packages/acorn/owners/vera", {"level": "maintainer"}),
            ("confirmed_form", "/manage/hexpm/acorn/disown", {"who": "vera"}),
            ("confirmed_form", "/manage/hexpm/acorn/owner", {"who": "vera", "level": "maintainer"}),
        ],
        given=[SHARE_ACORN, run("package publishing hexpm/acorn --approvals 1")],
    ),
    Row(
        Kind.SELF_DEMOTION,
        "warning: You will no longer administer acme. "
        "Only another administrator can restore your role.",
        [
            ("public_api", "POST /orgs/acme/members/mara", {"role": "read"}),
            ("confirmed_form", "/orgs/acme/members/mara", {"role": "read"}),
        ],
    ),
    Row(
        Kind.SELF_DEMOTION,
        "warning: You will no longer manage the owners and settings of acorn. "
        "Only another full owner can restore your level.",
        [
            ("public_api", "PUT /packages/acorn/owners/mara", {"level": "maintainer"}),
            ("confirmed_form", "/manage/hexpm/acorn/owner", {"who": "mara", "level": "maintainer"}),
        ],
        given=[SHARE_ACORN],
    ),
    Row(
        Kind.SELF_DEMOTION,
        "warning: You administer this hub only through the group ops. "
        "Without this mapping, you lose access to the administration pages and the admin API.",
        [
            ("remote", "sso remove ops"),
            ("admin_api", "POST /sso/groups/remove", {"group": "ops"}),
            ("confirmed_form", "/admin/sso/groups/remove", {"group": "ops", "right": "admin"}),
            ("file_api", {"groups": None}),
        ],
        given=[administer_through_ops],
    ),
    Row(
        Kind.SSO_LOCKOUT,
        "warning: With this change, these accounts are blocked until they sign in with SSO: olaf. "
        "To list their keys, run: hexhub sso status",
        [
            run("sso require 30d"),
            ("admin_api", "POST /sso/require", {"duration": "30d"}),
            ("confirmed_form", "/admin/sso/require", {"duration": "30d"}),
            *files({"sso": {"require": "30d"}}, plan=True),
        ],
        given=[end_first_sso_period],
    ),
    Row(
        Kind.SSO_READMISSION,
        "warning: With this change, these blocked accounts regain access without an SSO sign-in: "
        "olaf. For each user who has left, run: hexhub user suspend NAME",
        [
            run("sso require off"),
            ("admin_api", "POST /sso/require", {"duration": "off"}),
            ("confirmed_form", "/admin/sso/require", {"duration": "off"}),
            *files({"sso": {"require": "off"}}, plan=True),
        ],
        given=[end_first_sso_period, require_sso],
    ),
    Row(
        Kind.STOPPED_PUBLISHER,
        "warning: The publisher acme/core for acme/core cannot fetch from acme: its access was "
        "revoked, or was never valid. A hub administrator can remove it with "
        "`hexhub publisher remove acme/core {id}`, or restart it with: "
        "hexhub publisher reassign acme/core {id} --fetch acme",
        [
            *commands("publisher reassign acme/core {id}"),
            ("admin_api", "POST /publishers/acme/core/{id}/reassign", {}),
            *files({}, plan=True),
        ],
        given=[run(ADD_PUBLISHER), run("publisher revoke acme/core {id} --fetch acme")],
    ),
    Row(
        Kind.LAST_PUBLISHER,
        "warning: acme/core accepts releases only from trusted publishers, and this is the last one. "
        "Publishing will fail until you add a publisher or allow owners to publish.",
        [
            *commands("publisher remove acme/core {id}"),
            ("admin_api", "DELETE /publishers/acme/core/{id}"),
            ("public_api", f"DELETE {CORE}/publishers/{{id}}"),
            ("confirmed_form", "/manage/acme/core/unpublisher", {"id": "{id}"}),
            (
                "confirmed_form",
                "/orgs/acme/publishers",
                {"act": "remove", "package": "core", "id": "{id}"},
            ),
            *files(acme(publishers=None), plan=True),
        ],
        given=TRUSTED_ONLY,
    ),
    Row(
        Kind.AMBIGUOUS_NUMBER,
        "warning: 10.000 means 10, not 10000: write it without a period",
        [("form", "/admin/repositories/quota", {"repository": "acme", "mebibytes": "10.000"})],
    ),
    Row(
        Kind.REPLACED_ITEM,
        "note: This replaced the quota of acme, which had: a limit of 10,485,760 bytes.",
        [
            *commands("quota set acme --bytes 20M"),
            ("admin_api", "PUT /quotas/acme", {"bytes": 20 << 20}),
        ],
        given=[run("quota set acme --bytes 10M")],
    ),
    Row(
        Kind.EXHAUSTED_QUOTA,
        "warning: acme has already used up this quota. New releases will be rejected.",
        [
            *commands("quota set acme --bytes 1M"),
            ("admin_api", "PUT /quotas/acme", {"bytes": 1 << 20}),
            (
                "confirmed_form",
                "/admin/repositories/quota",
                {"repository": "acme", "mebibytes": "1"},
            ),
            *files(acme(quota={"bytes": "1M"}), plan=True),
        ],
        given=[enlarge_core],
    ),
    # The other interfaces have the released key `withholds`, which the CLI prints on stdout.
    Row(
        Kind.WITHHELD_PACKAGE,
        "warning: This withholds 1 upstream package that this hub has served: jason. "
        "Builds that depend on a withheld package fail, even with a lock file.",
        [
            ("confirmed_form", "/admin/names/reserve", {"pattern": "jas*"}),
            (
                "confirmed_form",
                "/admin/names/allow",
                {"repository": "hexpm", "name": "jason", "wins": "own"},
            ),
        ],
        given=[cache_jason],
    ),
    Row(
        Kind.LITERAL_CLAIM,
        "warning: The claim `ref` matches one branch or tag, not a pattern or a list.",
        add_publisher("refs/heads/main,dev"),
    ),
    Row(
        Kind.MISSING_DEPENDENCY,
        "warning: The key cannot fetch acme/core, a dependency of acme/shop. "
        "It needs the permission fetch:acme/core.",
        [
            *commands(f"{CREATE_KEY} --permission fetch:acme/shop"),
            ("admin_api", "POST /keys", {"name": "ci", "org": "acme", "permissions": [FETCH_SHOP]}),
            ("public_api", "POST /orgs/acme/keys", {"name": "ci", "permissions": [FETCH_SHOP]}),
            (
                "form",
                "/orgs/acme/keys",
                {"key": "ci", "preset": "fetch-packages", "fetch_packages": "acme/shop"},
            ),
        ],
        given=[publish("shop", requirements={"core": Requirement("~> 1.0", repository="acme")})],
    ),
    Row(
        Kind.RULE_EFFECT,
        "warning: The rule 'deny coer' of acme matches no known package. Did you mean acme/core?",
        [
            *commands("rules deny acme/coer"),
            ("admin_api", "POST /rules", {"kind": "deny", "pattern": "acme/coer"}),
            ("form", "/admin/rules/new", {"kind": "deny", "pattern": "acme/coer"}),
            *files(acme(rules=["deny coer"]), plan=True),
        ],
    ),
    Row(
        Kind.RULE_EFFECT,
        "warning: Versions that a rule of acme blocked are now served: 1.0.0. "
        "Remove them to stop that.",
        move_core(),
        given=[run("rules deny acme/c*")],
    ),
    Row(
        Kind.RULE_EFFECT,
        "warning: The reservation withholds no cached package. Did you mean hexpm/jason?",
        [
            *commands("package reserve jsaon"),
            ("admin_api", "POST /names/reserved", {"pattern": "jsaon"}),
            ("form", "/admin/names/reserve", {"pattern": "jsaon"}),
        ],
        given=[cache_jason],
    ),
    Row(
        Kind.MANAGED_ITEM,
        "warning: hub.yaml manages items of this package (package approvals). Move their entries "
        "from acme to hexpm. Until then, its protections remain but are unmanaged.",
        move_core(),
        given=[("file", acme(packages={"core": {"approvals": 1}}))],
    ),
    Row(
        Kind.REMAINING_SUSPENSION,
        "warning: Deactivate these suspended users at the new provider: vera. "
        "The hub recognizes them only by their email address.",
        [
            *commands("sso move --new-provider"),
            ("admin_api", "POST /sso/move", {"new_provider": True}),
        ],
        given=[link_vera, run("user suspend vera")],
    ),
    Row(
        Kind.RULE_EFFECT,
        "warning: The rule 'allow core' of acme still overrides all other kinds of rules, "
        "until you remove it.",
        [
            *commands("rules allow acme/core --despite deny"),
            ("admin_api", "POST /rules", {"kind": "allow-despite-deny", "pattern": "acme/core"}),
            ("form", "/admin/rules/new", {"kind": "allow-despite-deny", "pattern": "acme/core"}),
            *files(acme(rules=["allow core", "allow-despite-deny core"]), plan=True),
        ],
        given=[run("rules allow acme/core")],
    ),
    Row(
        Kind.REMOVED_NAME,
        "warning: acme/core was removed, so it can never be published again.",
        [
            *commands("package allow acme/core"),
            ("admin_api", "POST /names/allowed", {"repository": "acme", "name": "core"}),
            ("form", "/admin/names/allow", {"repository": "acme", "name": "core"}),
            *files(acme(allowed_names={"core": "own"})),
        ],
        given=[run("package remove acme/core --reason leaked --yes")],
    ),
]

QUIET = {
    "private packages only": [run("quota set hexpm --packages 0")],
    "a sufficient quota": [run("quota set acme --bytes 1G")],
    "an unchanged file": [
        run("quota set acme --bytes 1"),
        run("org publishing acme --approvals 2"),
        ("file", {}),
    ],
    "a replaced publisher": [
        *TRUSTED_ONLY,
        ("file", acme(publishers={"core": [{"claims": {"repository": "acme/new"}}]})),
    ],
    "a replaced approver": [
        run("org publishing acme --approvals 1"),
        ("file", acme(members={"vera": "read", "olaf": "admin"})),
    ],
    "a replaced group": [
        administer_through_ops,
        ("file_api", {"groups": {"ops": None, "platform": ["admin"]}}),
    ],
    "a narrowed rule": [
        run("rules allow acme/core"),
        ("file_plan", acme(rules=["allow-despite-deny core"])),
    ],
    "a pending approver": [
        ("file", acme(members={"quentin": "admin"}, publishing={"approvals": 2}))
    ],
    "a spare approver": [("form", "/orgs/acme/publishing", {"approvals": "1"})],
    "an owner who stays an administrator": [
        run("org publishing acme --approvals 2"),
        run("package add-owner acme/core mara"),
        run("package remove-owner acme/core mara"),
    ],
    "a hub administrator's own role": [("remote", "org member role acme mara read")],
    "the same in a form": [
        ("form", "/admin/organizations/acme/members", {"who": "mara", "role": "read"})
    ],
}
"""Correct use: the last step has no notice."""
