# The successful JSON responses of the admin API. response_schemas.py converts them to JSON Schema,
# and the tests validate the responses that they receive.
#
# [T] is an array, {"*": T} is a map, `a|b` is either type, and a field `name~` may be absent.
# standard_names.py adds a second name for each deprecated field.

shared:
  voter_change: &voter_change {pending_objects: int, sources: [str], lost: [{used_by: str,
    object: str, mirror: bool}]}
  user: &user {username: str, email: str|null, email_verified: bool, admin: bool, disabled: bool,
    suspended_by: [str], password: bool, created_at: time}
  key: &key {name: str, permissions: [str], made_by: str|null, revoke_at: time|null,
    created_at: time, used_at: time|null}
  grant: &grant {kind: str, organization: str, name: str, created_by: str, created_at: time,
    command: str}
  ownership: &ownership {package: str, username: str, level: str, command: str}
  acceptance: &acceptance {organization: str, project: str|null, advisory: str, reason: str,
    expires_on: str, expired: bool, accepted_by: str, accepted_at: time}
  hook: &hook {id: str, address: str, format: str, events: [str], active: bool,
    off_because: str|null, created_by: str, inserted_at: time, updated_at: time}
  delivery: &delivery {id: str, event: str, state: str, attempts: int, status: int|null,
    duration_ms: int, answer: str, error: str|null, next_try_at: time|null, inserted_at: time,
    tried_at: time|null}
  client: &client {client_id: str, name: str, confidential: bool, grants: [str],
    redirect_uris: [str], scopes: [str]}
  invitation: &invitation {email: str, role: str, mailed: bool, created_by: str, inserted_at: time,
    expires_at: time}
  job: &job {id: str, kind: str, about: str, state: str, done: int, total: int|null, failed: int,
    result: str, command: bool, node: str, started_by: str, started_at: time, ended_at: time|null}
  member: &member {organization: str, username: str, role: str}
  file_result: &file_result {path: str, status: str, why: str}
  cached_file: &cached_file {path: str, size: int, sha256: str, etag: str|null, upstream: str,
    fetched_at: time, removed_at: time|null, checked_at: time, used_at: time}
  upstream: &upstream {name: str, url: str, org: str, hub_url: str, fingerprint: str,
    public_key: str, has_key: bool, packages: [str], created_at: time,
    test~: {status: str, message: str, field: str}}
  allowed_name: &allowed_name {repository: str, name: str, wins: str, created_at: time}
  network: &network {network: str, rule: str, reason: str, created_at: time}
  policy: &policy {name: str, description: str|null, visibility: str, repositories: [object]}
  publisher: &publisher {id: str, repository: str, package: str, issuer: str, claims: object,
    workflow: str|null, environment: str|null, repositories: [str], created_by: str,
    created_at: time}
  publishing: &publishing {secret_scan~: str|null, approvals: int, secret_scan_ignore: [str],
    require_ci_mapping: bool,
    lowering: object|null}
  quota: &quota {repository: str, bytes: int|null, used_bytes: int, packages: int|null,
    used_packages: int, updated_at: time}
  package: &package {repository: str, name: str, versions: [str], owners: [str], downloads: int,
    updated_at: time}
  extent: &extent {packages: [str], members: [str], keys: int, policies: int,
    left_without_owner: [str]}
  retention: &retention {keep: int, keep_days: int, only: str}
  effective: &effective {rules: object|null, origin: str|null, summary: str}
  rule: &rule {repository: str, id: str, kind: str, pattern: str, requirement: str|null,
    value: str|null, created_at: time}
  signing_key: &signing_key {fingerprint: str, pem: str, activated_at: time|null,
    retired_at: time|null}
  group: &group {group: str, right: str, organization: str|null, role: str, created_at: time}
  storage: &storage {cluster: str, ownership: str, owner: object|null, other_writers: [object],
    problem: str|null, needs_restore: bool, diverged: bool, detached: bool,
    halted: str|null, damaged: int, missing: int}

routes:
  GET /users/{name}/access: {username: str, state: str, admin: bool, organizations: [{name: str,
    role: str, groups: [str]}], packages: [{name: str, level: str, through: str|null,
    command: str|null}],
    keys: [{name: str, permissions: [str], last_used_at: time|null, expires_at: time|null}],
    sessions: [{kind: str, name: str|null, expires_at: time}], approvals: array, grants: [*grant]}
  GET /packages/review: [{organization: str, packages: [str], rules: [str],
    non_member_owners: [*ownership]}]
  GET /grants/review: [{<<: *grant, reason: str}]
  POST /users: {user: *user, link: str|null, link_signs_in: bool}
  GET /users: [*user]
  POST /users/{name}/password: {user~: *user, link: str|null}
  POST /users/{name}/verify-email: {username: str, email: str, verified: bool}
  POST /users/{name}/disable: {user: *user}
  POST /users/{name}/enable: {user: *user}
  POST /users/{name}/suspend: {user: *user}
  POST /users/{name}/resume: {user: *user}
  POST /users/{name}/admin: {user: *user}
  POST /keys: {key: *key, secret: str}
  GET /keys: [*key]
  DELETE /keys/{name}: {key: *key}
  POST /keys/{name}/permissions: {key: *key}
  GET /keys/narrowed: [{organization: str, name: str, allow_again: str}]
  POST /orgs: {name: str}
  GET /orgs: [{name: str, members: {"*": str}, created_at: time}]
  GET /unattended: [{name: str, hub: bool}]
  GET /public-key: {pem: str, fingerprint: str}
  POST /advisories: {read: int, changed: [str]}
  GET /advisories: [{id: str, summary: str, rating: str|null, packages: [str], withdrawn: bool}]
  GET /accepted-advisories/{organization}: [*acceptance]
  PUT /accepted-advisories/{organization}/{advisory}: *acceptance
  DELETE /accepted-advisories/{organization}/{advisory}: {revoked: str}
  GET /audit: [{place: int, previous: str|null, moment: time, by: str, n: str, action: str,
    params: object, user: str|null, organization: str|null, package: str|null, key: str|null,
    ip: str, user_agent: str, hash: str|null, position~: int, timestamp~: time, actor~: str}]
  POST /secret/repair: {rewrapped: int, unreadable: [{name: str, fix: str}]}
  GET /secret/status: {stale: bool, unreadable: array|null}
  GET /cluster: {node: str, cluster: str|null, role: str, replica: bool, stale_seconds: float|null,
    leader: str|null, term: int, quorum: bool, applied: int, commit: int, members: [{name: str,
    role: str, replica: bool, reachable: bool, applied: int, lag: int, address: str, version: str,
    missing_objects~: int|null, on_demand~: bool}],
    blobs_behind: int, version: str, disk_free: int|null, removed: bool, former_member: bool,
    state: str, state_reason: str, next_step: str, backup_voters: [str], backups_unassigned: bool,
    migration: {pending: bool, target_schema: int, waiting_for: [str], oldest_release: str},
    first_release: str, drained: bool, schema: int, waits_for: str, refused: {"*": str},
    suspended: str, duplicates: {"*": str}, conflicts: [str], rejoin_refusal: str,
    set_aside: {"*": str}}
  GET /cluster/safety: {safe: bool, waits_for: str, voters: int, lost: [{used_by: str, object: str,
    mirror: bool}]}
  GET /cluster/clocks: {"*": float|null}
  POST /cluster/leave: {<<: *voter_change, left~: str}
  POST /cluster/drain: {node: str, drained: bool, leader: str|null}
  POST /cluster/undrain: {node: str, drained: bool, leader: str|null}
  GET /tasks: [{name: str, state: str, last_success: time|null, failures: int,
    consecutive_failures: int, last_error: str|null}]
  POST /cluster/members/{name}/remove: {<<: *voter_change, removed~: str}
  POST /cluster/members/{name}/promote: {<<: *voter_change, member: str, role: str}
  POST /cluster/members/{name}/demote: {<<: *voter_change, member: str, role: str}
  POST /cluster/transfer: {leader: str|null}
  POST /cluster/snapshot: {folder: str}
  GET /hooks: [*hook]
  POST /hooks: {<<: *hook, secret: str}
  POST /hooks/{id}/active: *hook
  POST /hooks/{id}/secret: {<<: *hook, secret: str}
  DELETE /hooks/{id}: {id: str}
  POST /hooks/{id}/test: *delivery
  GET /hooks/{id}/deliveries: [*delivery]
  POST /hooks/{id}/deliveries/{delivery}/redeliver: *delivery
  GET /health/{check}: {status: int, body: object}
  GET /setup: object
  PUT /setup: [{sign: str, part: str, before: any, after: any, withholds~: [str]}]
  GET /setup/file: object|null
  GET /whoami: {username: str, permission: str, credential: str, name: str|null,
    expires_at: time|null, url: str, node: str, version: str}
  POST /users/{name}/two-factor/off: {username: str}
  POST /users/{name}/sessions/end: {username: str}
  POST /users/{name}/unlink: {username: str, issuer: str, subject: str}
  POST /users/{name}/delete: {username: str}
  GET /clients: [*client]
  POST /clients: {<<: *client, client_secret: str|null}
  POST /clients/{client}/remove: {sessions: int}
  POST /import/release: {package: str, version: str, clash~: str, warnings~: [str], state: str}
  GET /import/package: {owners: {"*": str}, releases: {"*": {outer: str, inner: str,
    dependencies: {"*": str}, retired: bool, reason: str|null, message: str|null, docs: str|null}},
    missing_objects: [str],
    changes: {moved_to: str|null, reverted: [str], published: [str], retirements: [str],
    docs: [str], owners: [str], imported_owners: [str], transferred: bool, stand_in: str|null}}
  POST /import/dependencies: {state: str}
  POST /import/owner/remove: {state: str}
  GET /import/releases: [{version: str, outer: str, retired: bool, docs: bool}]
  POST /import/docs: {state: str}
  POST /import/owner: {state: str}
  POST /import/retirement: {state: str}
  GET /orgs/{organization}/invitations: [*invitation]
  POST /orgs/{organization}/invitations: {<<: *invitation, link~: str|null}
  DELETE /orgs/{organization}/invitations/{email}: {email: str}
  GET /jobs: [*job]
  GET /jobs/{id}: *job
  GET /jobs/{id}/result: {<<: *job, response: object|null}
  POST /jobs/{id}/stop: *job
  GET /orgs/{organization}/members: [{<<: *member, groups: [str]}]
  GET /orgs/{organization}/expected: [{name: str, role: str}]
  POST /orgs/{organization}/members: *member
  POST /orgs/{organization}/members/{who}: *member
  DELETE /orgs/{organization}/members/{who}: {username: str, not_removed: str|null, keys_left: [str],
    canceled_invitations: [str], canceled_approvals: [str], remaining_grants: [*grant],
    remaining_ownerships: [*ownership]}
  POST /mirror/fetch: [*file_result]
  POST /mirror/lists: [*file_result]
  GET /mirror/kept: [*cached_file]
  POST /mirror/resolve: [{name: str, version: str}]
  POST /mirror/refresh: *file_result
  POST /mirror/bring: *file_result
  GET /mirror/removed: [{name: str, version: str, at: time}]
  POST /mirror/removed: *file_result
  GET /mirror/facts: [{package: str, version: str, entry_at: time|null, flags: [object],
    listing: object|null}]
  POST /mirror/facts: {imported: int}
  GET /mirror/rejected: [{upstream: str, path: str, reason: str, since: time,
    accepted_at: time|null}]
  GET /mirror/advisories: {advisories: [object]}
  POST /mirror/advisories: {read: int, changed: [str]}
  POST /mirror/verify: *file_result
  POST /mirror/evict: [*cached_file]
  GET /mirror/stats: {kept: {"*": {files: int, bytes: int}}, quota: int|null, removed_upstream: int,
    answers: {"*": int}, refused: {"*": int}, upstream: {url: str, offline: bool, key_unknown: bool,
    circuit: str, last_error: str|null, requests: {"*": int}, under_way: int}}
  GET /sources: {sources: [{url: str, created_at: time}], git_installed: bool}
  POST /sources: {url: str, created_at: time}
  POST /sources/remove: {url: str, created_at: time}
  GET /sources/content: [{url: str, kind: str, size: int, allowed: bool, stored: bool,
    fetched_at: time, sha256~: str, head~: str, shallow~: bool}]
  POST /sources/evict: {evicted: int}
  POST /sources/fetch: [*file_result]
  POST /sources/import: *file_result
  GET /upstreams: [*upstream]
  POST /upstreams: *upstream
  GET /upstreams/{name}: *upstream
  PUT /upstreams/{name}: *upstream
  DELETE /upstreams/{name}: {name: str}
  GET /upstreams/{name}/test: *upstream
  GET /names/allowed: [*allowed_name]
  POST /names/allowed: {<<: *allowed_name, withholds: [str], overridden_by: [str]}
  DELETE /names/allowed/{repository}/{name}: {repository: str, name: str, withholds: [str]}
  GET /names/clashes: [{repository: str, name: str, clash: str, state: str, source: str}]
  GET /names/withheld: [{name: str}]
  GET /names/reserved: [{pattern: str, created_at: time}]
  POST /names/reserved: {pattern: str, withholds: [str]}
  DELETE /names/reserved/{pattern}: {pattern: str}
  GET /networks: [*network]
  POST /networks: *network
  POST /networks/forget: {network: str}
  GET /notice: {text: str|null, level: str|null}
  PUT /notice: {text: str, level: str}
  DELETE /notice: {text: str|null, level: str|null}
  GET /orgs/{organization}/policies: [*policy]
  PUT /orgs/{organization}/policies/{policy}: *policy
  DELETE /orgs/{organization}/policies/{policy}: {name: str}
  GET /issuers: [{name: str, url: str, kind: str}]
  POST /issuers: {name: str, url: str, kind: str}
  DELETE /issuers/{name}: {name: str, publishers: int}
  POST /issuers/{name}/logins: &ci_login {login: str, username: str, pinned_id: str|null,
    created_by: str, created_at: time}
  GET /issuers/{name}/logins: [*ci_login]
  DELETE /issuers/{name}/logins/{login}: *ci_login
  POST /issuers/{name}/test: {name: str, url: str, problem: str|null, keys~: int}
  GET /publishers/{repository}/{package}: [*publisher]
  POST /publishers/{repository}/{package}: *publisher
  DELETE /publishers/{repository}/{package}/{id}: {id: str}
  POST /publishers/{repository}/{package}/only: {only: bool}
  GET /orgs/{organization}/publishing: *publishing
  PATCH /orgs/{organization}/publishing: *publishing
  GET /repos/{repository}/packages/{name}/publishing: *publishing
  PATCH /repos/{repository}/packages/{name}/publishing: *publishing
  GET /staged: [{repository: str, package: str, version: str, publisher: str|null, docs_only: bool,
    approvals: [str], needed: int, staged_at: time, html_url: str}]
  POST /staged/{repository}/{name}/{version}/{act}: {repository: str, package: str, version: str}
  GET /secrets: [{repository: str, package: str, version: str, state: str, reason: str|null,
    findings: [{file: str, line: int|null, kind: str, key~: str}], ignore: [str], ignored: int,
    scanned_at: time}]
  POST /secrets/scan: {job: str}
  GET /quotas: [*quota]
  PUT /quotas/{repository}: *quota
  DELETE /quotas/{repository}: {repository: str}
  GET /packages: [*package]
  GET /repos/{repository}/packages/{name}: *package
  GET /repos/{repository}/packages/{name}/versions: [str]
  POST /repos/{repository}/packages/{name}/remove: {repository: str, name: str,
    erasure_problem~: str}
  DELETE /repos/{repository}/packages/{name}/owners/{who}: {repository: str, name: str,
    username: str}
  POST /repos/{repository}/packages/{name}/move: {repository: str, name: str, owners: [str],
    publishers: [str], dropped: [str]}
  POST /repos/{repository}/packages/{name}/releases/{version}/remove: {repository: str, name: str,
    erasure_problem~: str, version: str}
  GET /orgs/{organization}/extent: *extent
  POST /orgs/{organization}/remove: *extent
  GET /retention: {rules: [{<<: *retention, repository: str, package: str|null, ran_at: time|null}],
    restorable: [{repository: str, package: str, version: str, until: time}]}
  GET /retention/{repository}: {effective: *effective, going: {"*": [str]}}
  PUT /retention/{repository}: {rules: *retention, going: {"*": [str]}}
  DELETE /retention/{repository}: {repository: str, package: str|null, effective: *effective}
  POST /retention/{repository}/run: {gone: {"*": [str]}}
  POST /retention/{repository}/restore: {repository: str, package: str, version: str}
  GET /rules: [*rule]
  POST /rules: *rule
  POST /rules/remove: {id: str, repository: str}
  POST /rules/lock: [{repository: str, name: str, version: str}]
  POST /rules/judge: {repository: str, name: str, version: str, refused: bool, rule: str|null,
    why: str, until: time|null, removed: bool}
  GET /backups: {location: str, node: str, interval_seconds: int, backups: [{name: str,
    created_at: time, complete: bool, bytes: int|null}], problem: str|null,
    latest_result: object|null}
  POST /backups: {location: str, node: str, name: str, complete: bool, bytes: int|null,
    warning: str|null}
  POST /backups/claim: {location: str, cluster: str, claimed: bool, displaced: [object],
    ownership: str, needs_restore: bool}
  POST /sso/scim-token: {token: str|null, url: str|null}
  POST /config/reload: {changed: [str], needs_restart: [str]}
  GET /signing-keys: {url: str, keys: [*signing_key]}
  POST /signing-keys/rotate: {url: str, keys: [*signing_key], unreachable: [str]}
  GET /sso/status: {unchecked_users: [{name: str, reason: str}], unmatched_scim_users: [{name: str,
    reason: str}], detached_accounts: [{name: str, reason: str}],
    restricted_accounts: [{name: str, reason: str}], earlier_issuers: [{name: str, reason: str}]}
  POST /sso/move: {issuer: str, from: [str]}
  GET /sso/groups: [*group]
  POST /sso/groups: {<<: *group, people: int}
  POST /sso/groups/remove: {removed: [*group], people: int}
  GET /storage: {objects: int, bytes: int, pointed_to: int, unreferenced: int,
    unreferenced_bytes: int, damaged: int, missing: int, behind: int}
  POST /storage/sweep: {deleted~: int, would_delete~: int, objects~: [{object: str, bytes: int,
    at: time}], skipped: str|null}
  GET /storage/status: *storage
  POST /storage/claim: {<<: *storage, claimed: bool, displaced: [object]}
  GET /storage/sharing: {sharing: str, problem: str|null, migration: str, members: [object]}
  GET /storage/migration: &migration {state: str, target: str|null, started_at: time|null,
    total: int|null, pending: int|null, waiting_for: str|null, missing: int, members: {"*": str|null}}
  POST /storage/migration/start: *migration
  POST /storage/migration/finish: *migration
  POST /storage/migration/cancel: *migration
  GET /tables: &tables {node: str, comparison: str, checked_at: time|null, index: int|null,
    digests: {"*": str}, differing: [str], majority: bool, not_compared: {"*": str},
    damage: str|null, snapshot_transfer_error: str|null, rebuild: object|null}
  POST /tables/check: *tables
  POST /tables/rebuild: {node: str}
  POST /compact: {bytes_before: int, bytes_after: int}
