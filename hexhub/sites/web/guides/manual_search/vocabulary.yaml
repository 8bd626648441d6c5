# The vocabulary of the manual's search. Separate terms with commas. Case, punctuation and regular
# word forms are ignored, so `retire` also matches `Retired` and `retirement`.

# Words that do not select a page. They still count inside a phrase or a quoted error message.
stop_words: >-
  a about actually after again all almost already also always am an and another any anybody anymore
  anyone anything anywhere are aren as at back be because been before being best between both but by came
  can cannot cant come could couldn d did didn didnt do does doesn doesnt doing don done dont each
  easiest easy either else equivalent even ever every everybody everyone everything exactly for from
  get gets getting give go goes going got had handle happen happened happens has hasn have haven
  having he hello help her here hi him his how however i if im in inside instead into is isn it its
  itself ive just keep keeps kind know let lets like ll look looking m make makes making many may
  maybe me mean means might mine more most much must my myself need needed needs no nor not nothing
  now of off ok on once one only onto or other others ought our ours ourselves out over own people
  please possible properly put quickest re really recommended right s said same say says see seem
  seems she should shouldn similar simplest so some somebody somehow someone something somewhere
  still stuff such support supported supports sure t take than thank thanks that the their them
  then there these they thing things this those through to too tried try trying two under until up us
  use used uses using ve very via want wants was wasn way ways we well went were what whats when
  whenever where whether which while who whole whose why will with within without won wont work
  working works would wrong yet you your yours
  acme foo hex hexhub pm

# The manual's terms, then the terms that readers use for them. A query for a term on the right
# also finds those on the left. A term on the right has at most four words.
synonyms:
  # Accounts and access
  two-factor, 2FA: >-
    2FA, two factor, 2 factor, MFA, multi factor, multifactor, TOTP, OTP code, authenticator,
    one time password, second factor, two step, YubiKey, passkey, WebAuthn, FIDO, FIDO2,
    security key, hardware key, lost phone, backup codes
  sign in, login: log in, login, logon, log on, signin, sign in, log into, sign into, authenticate
  sign out, logout: log out, logout, signout, sign out, log off
  registration, signup: sign up, signup, self registration, register, self service, create account
  authentication: auth, authn
  SSO, single sign-on: >-
    SSO, single sign on, single signon, OIDC, OpenID, IdP, identity provider, Auth0, Authentik,
    Authelia, OneLogin, JumpCloud, Zitadel, Cognito, PingFederate, ADFS, social login, federated,
    company login, corporate login, Google Workspace, G Suite, Google account, Google login
  Entra ID: Azure AD, AzureAD, AAD, Azure Active Directory, Microsoft login, Office 365, O365
  LDAP: Active Directory, OpenLDAP, FreeIPA, Kerberos
  API key: >-
    token, API token, access token, auth token, personal access token, PAT, deploy token,
    deploy key, access key, auth key, apikey, bearer token, credential
  organization key: >-
    service account, robot account, bot account, bot user, machine user, machine account, CI key,
    CI token, deploy token, deploy key, org key, org token, system account, automation token
  permission, role: >-
    rights, privilege, ACL, RBAC, access control, authorization, scope, access level, permission
  read-only, fetch packages: read only, readonly, pull only, download only, fetch only
  administrator, admin: admin, administrator, superuser, super user, root user, sysadmin
  user, member: >-
    colleague, coworker, teammate, team member, employee, staff, contractor, new hire, engineer,
    devs, developer
  account: user
  owner, maintainer: owner, ownership, maintainer, collaborator, co owner, co maintainer
  organization: org, organisation, team, tenant, namespace, workspace, department
  invite, invitation: invite, invitation
  forgot password, reset password: >-
    forgot, forgotten, lost password, password recovery, can't log in, cannot log in, can't sign in
  administration: admin panel, admin UI, admin console, admin page, admin dashboard, web console
  offboarding, departing: >-
    left the company, leaves the company, leaver, quit, fired, ex employee, former employee,
    resigned, off board, terminated, departure, left the team, leaves the team, someone leaves,
    employee leaves, developer leaves, user leaves, no longer works, has left
  suspend, disable: deactivate, ban user, block user, lock account, freeze
  anonymous: >-
    unauthenticated, guest, without logging in, without login, without an account, public access,
    require login, require authentication, without authentication, without a key, logged out,
    without signing in, logged in users, authenticated users, only employees, public internet,
    no login
  expire, expiry: expire, expiry, expiration, lifetime, TTL, time to live, validity
  revoke, revocation: revoke, revocation, intest
  leak, compromised: >-
    leak, leakage, compromise, exposed, stolen, breach, hacked, accidentally committed,
    accidentally pushed, incident, committed a token, committed a key, token was committed,
    key was committed, pushed a token, pasted a token
  rotate, replace: rotate, rollover, roll over, regenerate, renew, rekey
  require, enforce: force, mandatory, mandate, enforce, compulsory
  # Packages
  package: library, lib, artifact, artefact, pkg, crate, gem
  dependency, deps: dep, dependency
  release: version
  repository, repo: repo, repository, registry
  private: internal, proprietary, in house, closed source
  publish: push, upload, ship, publication
  fetch: pull, download, consume
  revert: >-
    unpublish, un publish, yank, undo, take back, take down, withdraw, retract, by mistake,
    wrong version, accidentally published, bad release, broken release, delete version,
    delete release, delete a version, delete a release, remove a version, remove a release,
    roll back a release, rollback release, pull a release, take it back, mistake, oops
  retire: deprecate, yank, obsolete, end of life, EOL, discontinue, unretire, undeprecate, sunset
  replace, overwrite: >-
    overwrite, republish, re publish, reupload, re upload, redeploy, immutable, immutability,
    same version
  delete, remove: delete, remove, erase, purge, wipe, destroy, get rid of, drop, removal
  prerelease, pre-release: >-
    prerelease, pre release, release candidate, RC, beta, alpha, snapshot build, snapshot version,
    nightly build, dev build
  lock file, mix.lock: lockfile, lock file
  documentation, docs: doc, documentation, HexDocs, ExDoc, ex doc
  rebar3: rebar, Erlang
  mix: Elixir
  diff, compare: what changed between, changes between, changed between, difference between versions
  statistics, counts: stats, analytics, how many downloads, popularity
  search: find, look up, lookup, discover, browse
  reverse dependencies: >-
    dependents, dependants, depend on this, depends on this, who uses, who depends, used by
  move package: make public, make it public, make private, make it private
  checksum: hash, digest, SHA256
  tarball: tar, tgz, archive
  CI: >-
    pipeline, build server, runner, continuous integration, CI CD, CICD, Jenkins, CircleCI,
    Buildkite, TeamCity, Travis, Bitbucket, Azure DevOps, Drone, Woodpecker, build agent
  GitHub Actions: GHA, GH Actions
  Forgejo: Gitea, Codeberg
  # Mirror and supply chain
  mirror: >-
    pull through, pull thru, caching proxy, proxy cache, proxy repository, proxy repo,
    remote repository, remote repo, uplink, proxy hex pm, cache hex pm, passthrough
  merged repository: virtual repository, virtual repo, group repository, single URL, one URL
  upstream, hex.pm: hexpm, hex pm, public registry, public hex
  prefetch: pre warm, prewarm, warm, preload, pre load, pre fetch, prepopulate, pre populate, seed
  air gap, offline: >-
    air gap, airgap, airgapped, offline, no internet, without internet, disconnected network,
    isolated network, sneakernet
  outage, unavailable: is down, goes down, went down, are down, go down, unreachable
  block, deny: >-
    ban, blacklist, blocklist, denylist, block list, deny list, forbid, prohibit, disallow,
    quarantine
  allowlist, allow: whitelist, white list, allow list, allowlist, approved packages, vetted
  exempt, override: exception, exclude, bypass, waive, waiver, whitelist
  accept an advisory, exempt: ignore, suppress, false positive, dismiss, mute, silence
  cooldown: >-
    cool down, minimum age, min age, minimum release age, minimumReleaseAge, hold back, too new,
    quarantine, waiting period, embargo, days old, age gate, newly published, newly released,
    brand new, younger than, delay new
  advisory, vulnerability: >-
    CVE, GHSA, vuln, vulnerable, vulnerability, advisory, security issue, security audit,
    npm audit, Snyk, Xray, Trivy, SCA
  dependency confusion: >-
    typosquatting, typosquat, squatting, namesquatting, name squatting, shadow, name collision,
    name clash, name conflict, substitution attack, same name, hijack
  license: licence, licensing, copyleft, GPL, AGPL, LGPL
  approval: sign off, four eyes, 4 eyes, two person, second person, peer review, approver
  SBOM: bill of materials, BOM
  webhook: hook, web hook, callback
  notification, notify: notify, notification
  retention: >-
    cleanup, clean up, housekeeping, old versions, old releases, lifecycle, auto delete,
    keep last, keep the last, keep only, prune
  # Operation
  concepts: what is HexHub, about HexHub, how does it work, how it works, how does HexHub work
  install, setup: >-
    set up, setup, deploy, deployment, self host, selfhost, on prem, on premises, spin up, stand up,
    self hosted
  setting, configuration: >-
    config, configure, setting, env var, env variable, environment variable, envvar
  quick start: >-
    quickstart, getting started, get started, tutorial, first steps, beginner, try it out, try out,
    evaluate
  system requirements: >-
    hardware, sizing, specs, prerequisites, how much RAM, how much memory, how many cores,
    resource requirements, minimum requirements, capacity planning, supported platforms,
    how much disk, how much CPU, instance size, server size
  memory: RAM
  node: server, instance, machine, VM, box
  cluster, high availability: >-
    HA, highly available, failover, fail over, redundancy, redundant, fault tolerance,
    fault tolerant, multi node, multiple nodes, multiple servers, scale out, scale horizontally,
    horizontal scaling, active active, single point of failure
  read replica: >-
    replica, another region, other region, another office, other office, multi region, multi site,
    multi datacenter, datacenter, data centre
  quorum: split brain, network partition, majority, no leader
  failure, dead: crash, died, dies, goes down, went down
  without downtime, rolling restart: zero downtime, no downtime, without downtime, rolling
  upgrade: update, newer version
  roll back, downgrade: rollback, roll back, downgrade
  release notes, changed behavior: what's new, what is new, what changed in, changelog
  backup: back up, backed up, backing up, dump
  restore, recovery: recover, recovery, restore
  disaster recovery: DR, RPO, RTO, business continuity
  scheduled: cron, nightly, daily, periodic, automatic, automated
  verify, verification: verify, verification, test
  corrupt, damaged: corrupt, damaged, bit rot, bitrot
  migrate, import: migrate, import, switch from, move from, move off, coming from
  S3, bucket: >-
    object storage, object store, blob storage, cloud storage, GCS, Google Cloud Storage, R2, Ceph,
    Backblaze, B2, Wasabi, Azure Blob, DigitalOcean Spaces
  disk space, disk full: >-
    out of space, out of disk, no space left, ENOSPC, filling up, fills up, free up, low on disk
  quota: storage limit, space limit, size limit, how much space, disk limit
  stored: live, lives, located, location, saved, persisted, kept
  encrypt, encryption: at rest, encrypted
  database: DB, Postgres, PostgreSQL, MySQL, SQLite, Redis, Mnesia
  Kubernetes: k8s, kube, k3s, EKS, GKE, AKS
  Docker: container, Podman, OCI, ECS, Fargate
  TLS, HTTPS: SSL, HTTPS, TLS
  certificate: cert, Let's Encrypt, letsencrypt, ACME protocol, certbot, x509
  certificate authority, CA: >-
    CA, self signed, selfsigned, root certificate, CA bundle, cacert, trust store, truststore,
    unknown ca, local issuer, bad certificate, certificate verify failed
  reverse proxy: nginx, Traefik, Apache httpd, Envoy, Cloudflare, TLS termination, SSL termination
  load balancer: LB, ALB, ELB, NLB, loadbalancer, load balancing, F5
  outbound proxy: >-
    corporate proxy, company proxy, forward proxy, egress, HTTP proxy, HTTPS proxy, Squid, Zscaler,
    SOCKS, 407
  host name, URL: hostname, domain, subdomain, FQDN, base URL, DNS name
  email: mail, e mail
  SMTP: mail server, SendGrid, Mailgun, Postmark, Postfix, mailer
  rate limit: throttle, ratelimit, too many requests, 429, brute force
  monitoring, metrics: observability, Datadog, New Relic, Nagios, Zabbix, StatsD, Grafana
  OpenTelemetry, tracing: OTel, OTLP, Jaeger, APM
  health check: healthcheck, healthz, readyz, liveness, readiness, uptime
  log level: debug, verbose, verbosity
  audit log: >-
    audit trail, who did, who changed, who published, who deleted, activity log, SIEM, who removed,
    who uploaded, who created, who added, who accessed, who downloaded, who approved, who retired
  performance, throughput: >-
    fast, speed, latency, benchmark, scalability, requests per second, how many requests,
    how many packages, how many users, how many developers
  CLI, command: command line, commandline, terminal, CLI
  create, generate: create, generate, obtain, mint
  restrict, limit: restrict, lock down, scoped to, limited to, only allow, allow only
  missing, not found: >-
    not showing, not show, show up, showing up, not appear, not visible, can't see, cannot see,
    can't find, cannot find, not listed, disappeared, 404
  return: switch back, go back, change back
  disable: turn off, switch off, opt out
  enable: turn on, switch on, activate
  maximum, limit: max, cap, largest, biggest, how big, how large
  too large, package size: 413, too big, too large, upload size, file size, body size, upload limit
  connection refused, cannot connect: >-
    econnrefused, failed connect, nxdomain, ehostunreach, enetunreach, can't connect,
    could not connect, unable to connect
  timeout: timed out, time out, times out, etimedout, hangs, hanging
  errors when fetching, errors when publishing: client errors
  limitations, unsupported: not supported, not support, unsupported
  troubleshooting: >-
    troubleshoot, not working, doesn't work, does not work, diagnose
  MCP, assistant: AI, LLM, Claude, Copilot, ChatGPT, coding agent

# What each page is about, in addition to its title. List a task or concept only for the pages that
# explain it. A `page#heading` is ranked like a separate page.
topics:
  accounts: >-
    create user, add user, delete user, delete account, disable user, suspend user, reset password,
    forgot password, change password, locked out, admin password, registration, sign up,
    two-factor authentication, 2FA, recovery codes, lost phone, sign in, client login,
    mix hex.user auth, no authenticated user, device code, sessions, GDPR, personal data, username,
    profile, user management, require 2FA, reset 2FA, change email address, password policy,
    sign out, list users, lost administrator access, browser sign-in, one-time password,
    session timeout, password requirements, change username, add administrator, second administrator
  reference/admin-api: >-
    REST API, HTTP API, automation, scripts, OpenAPI, Swagger, endpoints, IP allowlist,
    restrict admin access, Terraform provider, VPN, manage users with a script,
    create users with the API, admin endpoints
  package-rules#security-advisories: >-
    OSV, CVE, vulnerability database, advisory feed, mix hex.audit, import advisory,
    internal advisory, own advisories, upload advisory
  email#show-an-announcement-to-all-users: >-
    notice, banner, broadcast message, maintenance message, message of the day, MOTD,
    planned maintenance, notify all users, message to developers
  reference/api: >-
    REST API, HTTP API, API reference, endpoints, OpenAPI, Swagger, curl, programmatically, script,
    list packages, list versions, latest version, Authorization header
  api-keys: >-
    create API key, generate key, organization key, CI key, personal key, read-only key, revoke key,
    rotate key, key expiry, expired key, scoped key, 401 unauthorized, authentication failed,
    list keys, delete key, key for one package, publish key, fetch key, last used, shared key,
    key permissions, key storage, hashed keys, CI key permissions, OAuth application,
    token exchange, invalid API key
  approvals: >-
    approve, review before publishing, reviewer, staged release, staging, pending release,
    waits for approval, reject, promote, manual gate, separation of duties
  assistants: >-
    MCP, AI assistant, Model Context Protocol, Cursor, VS Code, editor, llms.txt, editor integration
  audit-log: >-
    history, activity, compliance, auditor, SOC 2, ISO 27001, SIEM, Splunk, export, CSV,
    tamper evident, hash chain, log retention, forward logs, track changes, security events, SOC2,
    HIPAA, audit, who changed
  download-history: who downloaded, who fetched, downloads by key, downloads by user, forensics
  reference/cli: command line, commands, flags, exit codes, man page
  clients: >-
    configure mix, point mix at the hub, add repository, mix hex.repo add,
    mix hex.organization auth, mix hex.config, mix.exs, private dependency, rebar3, rebar.config,
    hex.config, npmrc, Dockerfile, Docker build secret, CI, private CA, certificate authority,
    public key, fingerprint, replace hex.pm, client errors, CI authentication, GitHub Actions,
    GitLab CI, rebar3 publish, rebar3_hex, rebar3 errors, store credentials, client configuration,
    return to hex.pm, multiple repositories, default repository, Fly.io, trust certificate,
    doctor client, hex.pm organization, CI setup, multi-stage build, still fetches from hex.pm
  concepts: >-
    overview, introduction, glossary, terminology, architecture, diagram, difference, organization,
    repository, repository URL, public packages, public or private, visibility, merged repository,
    fetch key, publish key, fingerprint, public key, signed packages, external database,
    compared with hex.pm, selector, profile, definition, meaning
  reference/configuration: >-
    settings, environment variables, config file, hexhub.toml, port, listen address, bind, reload,
    anonymous access, maximum package size, logo, branding, site name, theme, host name, base URL,
    require a key to download, private hub, log level, secrets from files, disable registration,
    change port, IPv6, 0.0.0.0, package size limit, restrict downloads, first administrator password
  configuration-as-code: >-
    declarative, infrastructure as code, IaC, Terraform, Ansible, Pulumi, YAML, apply, export,
    drift, version control, manage from Git, bootstrap, provision organizations, reproducible setup
  package-rules#exempt-one-advisory-that-has-no-fix: >-
    allow a vulnerable package temporarily,
    ignore CVE, unfixable advisory, no patch, temporary exception, every version blocked, waiver
  package-rules#block-a-vulnerable-release: >-
    downgrade, mix deps.update older version, HEX_COOLDOWN
  clients#check-sign-out-or-undo-the-setup: >-
    go back to using hex.pm directly,
    remove the profile, remove configuration from a laptop, clean up my machine, reset client
  operations/production#allow-public-packages: >-
    turn off public publishing, private packages only, prevent public packages, public by accident
  package-rules#dependency-policies: organization policy, client-side policy
  developers: >-
    getting started, quick start, fetch a private package, install a package, add a dependency,
    mix.exs, mix deps.get, Livebook, download counts, download statistics, compare versions, diff,
    package page, browse packages, search packages, package files, onboarding, client errors,
    package not found, unknown repository, checksum mismatch, authentication failed,
    connection refused, timeout, certificate error, 401 unauthorized, 403 forbidden, 404 not found,
    reverse dependencies, browse source code, package changelog, version solving failed,
    dependency resolution failed, web UI, laptop, publishing to hex.pm by accident
  email: >-
    SMTP, send email, email not sent, email not arriving, notifications, sender address, relay,
    unsubscribe, SES, email not verified, verify email address, verification link, invitation email,
    password reset email, test email, spam, Gmail, notification preferences
  webhooks#feeds-and-badges: >-
    RSS, Atom, subscribe, follow a package, README badge, version badge, shields
  plain-setup: without the script, no setup script, without a profile, manual setup, publish guard
  concepts#profile-or-plain-setup: which setup, choose a setup, commit nothing, without committing
  gleam: >-
    gleam publish, gleam.toml, manifest.toml, Git dependency, Gleam errors,
    upload tarball with curl, netrc, gleam add
  application-docs: >-
    placeholder release, umbrella docs, docs on every merge, ExDoc for an application, app docs,
    Phoenix application docs, host docs without a package, not a library, internal documentation
  hosted-docs: >-
    docs, HexDocs, ExDoc, private docs, read docs, docs URL, share docs, docs missing, host docs,
    view docs, docs for older versions, docs access, docs sign-in, publish docs, Gleam docs, EDoc,
    docs domain, DOCS_HOST, custom domain, docs subdomain
  package-rules#block-dependencies-by-license-such-as-gpl: >-
    license policy, block license, GPL, AGPL, SPDX, license compliance, legal, allowed licenses
  reference/limitations: >-
    unsupported, known issues, missing features, SAML, LDAP, encryption at rest, npm, PyPI,
    Python packages, Maven, NuGet, Cargo, other ecosystems, other package formats, Ruby, Java,
    Go modules, Rust, container images, generic artifacts, passkeys, roadmap
  mirror: >-
    cache hex.pm, proxy, upstream, HEX_MIRROR, HEX_CDN, hex.pm outage, offline, prefetch,
    dependency confusion, reserve names, merged repository, evict cache, clear cache, cache size,
    firewall, mix local.hex, Elixir and OTP builds, setup-beam, fork, disable mirror, lock file,
    public packages, patched package, faster builds, without internet, purge cache,
    install Hex and rebar3, private name on hex.pm, public dependencies, cache full,
    asdf, mise, remove from cache, cached packages, stop fetching from hex.pm
  complete-mirror: full mirror, mirror all of hex.pm, mirror everything, sync all packages
  upstream-signing: >-
    Hex 2.8, bad signature, RSA cutoff, trust TLS, root keys, key chain, emSign, key lists, freshness header
  air-gap: air gap, offline hub, sneakernet, isolated network, export bundle
  allowed-sources: >-
    GitHub dependency, heroicons, daisyui, precompiled NIF, rustler, esbuild, tailwind, bun,
    dart_sass, Phoenix assets
  vendor-repositories: >-
    Oban Pro, paid packages, commercial packages, third-party repository, multiple upstreams,
    second upstream, license key, expired license, mirror a hex.pm organization
  mirror#when-new-hexpm-releases-appear: >-
    stale cache, refresh, sync interval, new hex.pm release not showing, delay, how often, how long,
    outdated, upstream outage, latest version missing, force refresh, cache invalidation,
    sync with hex.pm, cached packages kept
  monitoring/README: >-
    Prometheus, metrics, Grafana dashboard, alerts, health check, probes, logs, logging, log level,
    log format, JSON logs, access log, OpenTelemetry, tracing, scrape, ship logs, Loki,
    Elasticsearch, syslog, Sentry, log file, log rotation, status endpoint, statistics,
    what to monitor
  monitoring/overview: >-
    admin overview, doctor findings, unchecked member, run checks, usage charts, graphs, hit rate,
    traffic saved, storage growth, popular packages
  offboarding: >-
    departing user, user leaves, left, remove access, revoke access, deprovision, access review,
    remove user, revoke all keys, employee
  organizations: >-
    create organization, private repository, add member, invite user, remove member, onboard, seats,
    multi-tenant, scoped packages, namespace, add user, add developer, give access,
    multiple organizations, separate teams, isolation, invitation link, invitation expired,
    change role, private packages
  package-rules: >-
    block package, deny package, allowlist, cooldown, delay new releases, malicious package,
    malware, supply chain attack, blocked by rule, 403 forbidden, block vulnerable versions, policy,
    exempt, curation, restrict upstream packages, block version, block retired packages, block CVE,
    pin versions, unblock, firewall for packages, compromised package, bad version, new packages
  reference/performance: throughput, memory, CPU, slow, capacity, how many requests, scale, sizing
  reference/events: webhook payload, event types
  organizations#roles-and-permissions-rbac: >-
    access control, who can publish, restrict access, admin, administrator, maintainer,
    per-package access, key permissions, least privilege, 403 forbidden, not authorized,
    grant access, share package, external users, customers, teams, groups, access denied,
    insufficient permissions, restrict publishing, read-only access, write access,
    grant administrator role, who can delete, access to a single package
  vulnerability-gate#projects-and-sboms: >-
    upload lock file, which applications use a package, reverse dependencies,
    affected by vulnerability, impact, inventory, alerts, track dependencies, vulnerability alerts,
    new vulnerabilities, package usage, consumers, outdated dependencies, which packages depend on
  vulnerability-gate#software-bill-of-materials-sbom: >-
    CycloneDX, SPDX, export dependency list, Dependency-Track, license report
  reference/rate-limits: >-
    429, rate limit exceeded, block IP address, IP allowlist, exempt network, CIDR,
    failed sign-in attempts, abuse, DDoS
  retention#removing-and-moving-packages: >-
    delete package, delete release, permanently, delete organization, move package, rename package,
    promote, takedown, transfer to another organization, hard delete, remove sensitive release,
    reuse name, delete repository, move to another organization, make a private package public
  retention: >-
    delete old releases, clean up, prereleases, expire releases, restore release, save disk space,
    unused releases, undelete, deleted by accident, undo a deletion
  sso#require-sso-for-api-keys: >-
    SSO requirement, recent SSO sign-in, periodic sign-in, exempt a bot from SSO
  sso#scim-provisioning: >-
    provision users, deprovision, sync users, sync groups, directory sync, Okta, Entra ID,
    automatic accounts, bulk create users
  search: search docs, find function, find package, dependency docs, search index
  secret-scanning: >-
    scan packages for secrets, detect credentials, password in a package, hardcoded, false positive,
    exempt files, gitleaks, TruffleHog, published a secret, key in a package, AWS key,
    private key in a package, .env file, publish blocked, secret detected
  sso: >-
    OpenID Connect, OIDC, Okta, Entra ID, Keycloak, Google, SAML, LDAP, OAuth login, GitHub login,
    sign in, group mapping, map groups to roles, enforce SSO, disable passwords, redirect URI,
    GitLab login, SSO errors, callback, login loop, claims, restrict to domain,
    just-in-time provisioning
  trusted-publishing: >-
    publish from CI, GitHub Actions, GitLab CI, Forgejo, OIDC, keyless, tokenless,
    without a stored secret, short-lived, workload identity, id-token, publish on tag,
    automatic publishing, release workflow, without an API key, CI identity, audience,
    invalid_grant, provenance, attestation, SLSA, Sigstore, signed packages, supply chain integrity,
    verify origin, cosign, sign packages
  vulnerability-gate: >-
    scan dependencies, vulnerability scanning, security check, audit dependencies, fail the build,
    check lock file, SARIF, severity, accept an advisory, mix_audit, vulnerable dependencies,
    known vulnerabilities, CVE, code scanning, ignore CVE, vulnerability check in CI
  webhooks: >-
    Slack, Microsoft Teams, Discord, Mattermost, chat, notification of new releases, events,
    trigger a build, subscribe, HMAC, trigger CI, notify on publish, webhook signature,
    delivery failed, integration, Google Chat, Zapier, payload
  operations/README: >-
    hexhub doctor, server errors, node does not start, unhealthy, not ready, 500, 502 bad gateway,
    503 service unavailable, crash, startup error, server down, internal server error,
    debug a problem, diagnostics, no quorum
  reference/background-tasks: periodic jobs, scheduler, task failed
  operations/backup: >-
    disaster recovery, scheduled backups, verify backup, test restore, passphrase, encrypted backup,
    data loss, lost server, new machine, export all data, restore failed, move to a new server,
    snapshot, backup retention, backup contents, online backup, hot backup, export all packages
  release-jobs: monorepo, path dependency, sibling, release train, retry release job
  release-jobs#add-one-trusted-publisher-for-all-libraries: wildcard publisher, prefix, many packages
  private-forks: fork, patched dependency, override, exists at the upstream
  organizations#restrict-a-library-to-one-team: team ownership, only one team can publish
  operations/cluster: >-
    cluster, three nodes, add node, join, remove node, Raft, leader, replication, rolling restart,
    drain, maintenance, scale, how many nodes, single node to cluster, cannot join, leader election,
    consistency, availability zones, two nodes, maintenance mode
  reference/ownership#copied-and-rolled-back-nodes: >-
    VM snapshot, volume snapshot, clone, diverged history, staging copy
  operations/storage#data-growth-and-disk-usage: >-
    database size, disk usage, disk space, sizing, capacity planning, large data directory
  operations/docker: >-
    Docker Compose, docker run, image, volume, run locally, Docker Hub, official image, demo,
    persistent data, read-only file system
  operations/storage-verification#garbage-collection: >-
    GC, sweep, reclaim disk space, unreferenced objects, orphaned files
  operations/install: >-
    quick start, system requirements, install the CLI, pip, pipx, uv, systemd service, Linux, macOS,
    Windows, ARM, Python version, data directory, database, first administrator, run locally,
    start the server, workers, shell completion, uninstall, hardware, CPU, memory, ports,
    operating system, offline installation, Raspberry Pi, binary, Homebrew, evaluate,
    run as a service, non-root, command not found, address already in use,
    permission denied on the data directory, number of developers, one node, restart the service,
    stop the server
  operations/kubernetes: >-
    Helm chart, values, kubectl, Kustomize, pod, StatefulSet, ingress, PVC, Argo CD, Flux,
    persistent volume, storage class, kubelet, CrashLoopBackOff, helm install
  operations/leaked-credentials: >-
    leaked API key, compromised account, committed key, incident response, revoke, attacker,
    key in Git, key in a public repository, key in logs, stolen laptop, malicious release
  operations/load-balancers: >-
    HAProxy, nginx, Caddy, sticky sessions, health checks, 502 bad gateway, 504 gateway timeout,
    could not resolve address, host not found in upstream
  operations/traefik: Traefik, retry middleware, file provider
  operations/package-export: >-
    static registry, leave HexHub, uninstall, vendor lock-in, exit strategy, take packages with us
  operations/migration: >-
    import packages, existing packages, bulk import, hex.pm organization, Artifactory, Nexus,
    Cloudsmith, JFrog, mini_repo, MiniRepo, Gemfury, mix hex.registry build, static registry,
    old server, move packages from hex.pm, keep version history, self-hosted registry,
    Git dependencies, GitHub Packages
  operations/reverse-proxy#outbound-proxy-and-custom-ca: >-
    HTTPS_PROXY, TLS inspection, MITM, outgoing connections, internet access, phone home, telemetry,
    behind a proxy, proxy authentication, cannot reach hex.pm, egress firewall, analytics,
    usage data
  reference/member-settings: >-
    configuration drift, inherited settings, settings differ, mismatch between nodes
  reference/ownership: takeover, claim, stale copy, second writer
  operations/production: >-
    Ubuntu, Linux, systemd, VPS, EC2, bare metal, Caddy, automatic certificate, run in production,
    cloud VM, Hetzner, DigitalOcean, getting started, initial setup, first administrator,
    administrator account, essential settings, set up the hub, anonymous access, onboard a team,
    private hub, require a key to download, recommended setup, small team, admin UI, admin panel,
    administration pages
  operations/production#production-checklist: >-
    hardening, security, secure, best practices, go live, production ready, going live,
    secure by default, expose to the internet, security review, threat model
  operations/read-replicas: >-
    multi-region, second region, geo-replication, remote office, another site, data center, edge,
    latency, scale reads, standby, multiple regions, multiple data centers, multiple sites,
    close to CI, secondary, read-only node, distributed team
  operations/remote-administration: hexhub login, CLI from a laptop, without SSH, remotely
  operations/remote-administration#remote-commands-nodes-jobs-and-file-transfers: >-
    job attach, long-running, select a node
  operations/reverse-proxy: >-
    HTTPS, certificate, renew certificate, nginx, Caddy, HAProxy, behind a proxy, X-Forwarded-For,
    public URL, host name, subpath, path prefix, expose, plain HTTP, loopback, mTLS,
    change host name, custom domain, 413, body size, port 443, client IP address,
    wrong URL in links, listens on localhost, mixed content, Let's Encrypt, SSRF
  operations/backup#incremental-backups-to-s3: off-site backup, continuous backup, bucket
  operations/secret-rotation: SECRET_KEY_BASE, master key, encryption key
  operations/signing-key-rotation: >-
    registry signature, new public key, fingerprint changed, could not verify authenticity, RSA,
    private key
  operations/storage: >-
    bucket, MinIO, AWS, IAM, where packages are stored, storage backend, quota, disk full,
    free disk space, compact, where files are stored, storage location, storage limit,
    limit space per organization, move to S3, encryption at rest, KMS, S3 errors, AccessDenied,
    NoSuchBucket, SignatureDoesNotMatch, botocore, local disk, uploaded files, tarball location
  operations/storage-verification: corrupt tarball, missing objects, damaged files, integrity, scrub
  operations/storage-verification#check-the-database-tables-for-corruption: corrupt database, damaged tables, LMDB, rebuild
  operations/upgrade: >-
    update the hub, new HexHub version, roll back, downgrade, without downtime, schema migration,
    latest HexHub, skip versions, failed upgrade, backward compatibility, running version,
    check the version
  publishing: >-
    publish a package, first package, new version, mix hex.publish, retire, mix hex.retire, revert,
    delete release, replace, overwrite, prerelease, version number, publish docs, update docs,
    docs missing, owner, add maintainer, transfer package, mix hex.owner, package metadata,
    proprietary license, closed source, license of a private package,
    publishing failed, invalid API key, 422 validation error, too large, semantic versioning,
    SemVer, mix hex.build, publish, published to hex.pm by accident, version already exists,
    exclude files, remove owner, remove docs, make a package private, publish from CI, HEX_API_KEY,
    HEX_API_URL
  reference/clients: >-
    Mix.install, umbrella, mix hex.outdated, mix hex.info, mix hex.search, Erlang.mk, Nix, Heroku,
    buildpack, public packages, non-interactive, transitive dependencies
  dependency-bots: Renovate, Dependabot, dependency update bot, pull request
  reference/mirror: >-
    custom upstream, another registry, chain, branch office, removed from hex.pm, left-pad,
    bandwidth, verify upstream packages
  reference/complete-mirror: fill limits, fill states, weekly revalidation
  reference/mirror#cache-expiry-and-retries: >-
    cache expiry, cache lifetime, TTL, upstream timeout, retries, bandwidth, slow upstream
  reference/mirror#slow-downloads: large tarball, slow link, HEX_HTTP_TIMEOUT, download times out
  reference/allowed-sources: insteadOf, force push, deleted repository
  reference/package-rules#create-a-policy: mix hex.policy, overrides
  reference/accounts#lockout-warnings: save anyway, confirmation
  reference/monitoring: request ID
  operations/cluster-recovery: >-
    replace node, node failure, dead node, quorum, move to another machine, node down,
    move to a new server
  reference/cluster: discovery, cluster port, replication lag, out of sync
  reference/storage: >-
    batches, table growth, transaction limit, growth per year, presigned URL, S3 outage, CDN,
    CloudFront
  reference/imports: imported advisories, not migrated, left behind
  reference/kubernetes: OpenShift, IRSA
  operations/restore-drill: restore drill
  reference/backup: point-in-time restore, PITR
  reference/upgrade-notes: release notes, changelog, breaking changes

# Guides have the weight 1, and rank first. A page's own weight overrides that of its directory.
page_weights:
  reference: 0.8
  reference/cli: 0.55
  reference/upgrade-notes: 1  # its sections already have a lower weight
