# The former anchors of each page, and their sections. Browsers send no anchor to the server, so the
# page itself redirects.
accounts:
  account-settings: accounts#change-your-password-email-address-or-profile
  limits: reference/accounts#session-limits
  lockout-warnings: reference/accounts#lockout-warnings
  manage-accounts: accounts#suspend-disable-or-delete-a-user
allowed-sources:
  api-keys-and-private-cas: reference/allowed-sources#api-keys-and-private-cas
  external-downloads: reference/allowed-sources#external-downloads
  git-edge-cases: reference/allowed-sources#git-edge-cases
  limits: reference/allowed-sources#limits
  network-rules: reference/allowed-sources#network-rules
  requests-that-go-to-the-origin: reference/allowed-sources#requests-that-go-to-the-origin
  stale-refs: reference/allowed-sources#stale-refs
  verification-and-retention: reference/allowed-sources#verification-and-retention
  your-own-insteadof-rules: reference/allowed-sources#your-own-insteadof-rules
api-keys:
  api-key-and-oauth-reference: api-keys
  duplicate-names: api-keys#rotate-a-key
  expiry: api-keys#set-a-keys-expiry
  keys-for-named-packages: api-keys#limit-a-key-to-named-packages
  presets: api-keys#choose-a-keys-permissions-with-a-preset
approvals:
  approval-reference: approvals
  independent-approvals: approvals#identify-ci-users
  publish: approvals#publish-a-release-for-approval
  required-number: approvals#require-approvals
  requirements-for-waiting: approvals#wait-for-approval
  staged-releases: approvals#publish-a-release-for-approval
assistants:
  mcp-reference: assistants
  oauth-client-registration: assistants#sign-in-with-oauth
audit-log:
  audit-export-formats: audit-log#filter-and-export
  audit-log-and-download-history-reference: audit-log
  audit-log-filters: audit-log#filter-and-export
  audit-log-limits: audit-log#filter-and-export
  download-filters: download-history#find-who-downloaded-a-release
  download-history-limits: download-history#download-history-limits
  download-records: download-history#download-records
  download-visibility: download-history#download-visibility
  hash-format: audit-log#verify-the-hash-chain
  limits: audit-log#filter-and-export
clients:
  ci: clients#fetch-private-packages-in-ci
  client-setup-mix-rebar3-and-gleam: clients
  comparison-of-repo-and-organization: reference/clients#comparison-of-repo-and-organization
  dependabot: dependency-bots#dependabot
  dependencies-between-private-packages: reference/clients#dependencies-between-private-packages
  dev-containers-and-buildpacks: reference/clients#dev-containers-and-buildpacks
  docker: clients#fetch-private-dependencies-in-a-dockerfile
  erlangmk: reference/clients#erlangmk
  github-actions: publishing#publish-from-ci
  gitlab-ci: publishing#publish-from-ci
  gleam: gleam#use-the-hub-as-gleams-mirror
  http-proxy: reference/clients#http-proxy
  laptop: developers#set-up-your-laptop
  limits-of-the-selector: reference/clients#limits-of-the-selector
  managed-laptops: reference/clients#managed-laptops
  mix: clients#repo-or-organization
  nix: reference/clients#nix
  private-certificate-authority: clients#trust-a-private-certificate-authority
  public-packages: reference/clients#public-packages
  publish-from-ci: publishing#publish-from-ci
  rebar3-limitations: reference/clients#rebar3-limitations
  reference: reference/clients#setup-script
  remove-an-older-setup: reference/clients#remove-an-older-setup
  renovate: dependency-bots#renovate
  repository-order-in-rebar3: reference/clients#repository-order-in-rebar3
  select-the-hub-in-a-project: developers#select-the-hub-in-a-project
  selector-lines: reference/clients#selector-lines
  setup-steps: reference/clients#setup-steps
  sign-in-to-publish: reference/clients#sign-in-to-publish
  third-party-repositories: reference/clients#third-party-repositories
configuration-as-code:
  boolean-parameters: reference/configuration-as-code#boolean-parameters
  export-exclusions: reference/configuration-as-code#export-exclusions
  issuers: reference/configuration-as-code#issuers
  large-applies: reference/configuration-as-code#large-applies
  limits: reference/configuration-as-code#limits
  members: reference/configuration-as-code#members
  remove-unmanaged-members-and-publishers: reference/configuration-as-code#remove-unmanaged-members-and-publishers
  reserved-and-allowed-names: reference/configuration-as-code#reserved-and-allowed-names
  superseded-content: reference/configuration-as-code#superseded-content
  trusted-publishers: reference/configuration-as-code#trusted-publishers
contributing/benchmarks:
  other-benchmarks: contributing/benchmarks#run-the-benchmarks
dependency-bots:
  renovate-and-dependabot-reference: dependency-bots
developers:
  dependencies-of-a-private-package: reference/clients#dependencies-of-a-private-package
  developer-guide-fetch-and-publish-packages: developers
  errors-when-publishing: publishing#errors-when-publishing
  manage-owners: publishing#add-a-package-owner-or-maintainer
  publish-a-package: publishing#publish-a-package
  publish-an-open-source-library-to-hexpm: publishing#publish-an-open-source-library-to-hexpm
  publish-with-an-api-key: publishing#publish-with-an-api-key
  rebar3-and-gleam: clients#rebar3
  retire-a-release: publishing#retire-or-deprecate-a-release
  revert-a-release: publishing#revert-or-unpublish-a-release
  set-up-ci: clients#fetch-private-packages-in-ci
  umbrella-projects: reference/clients#umbrella-projects
download-history:
  limits: download-history#download-history-limits
  records: download-history#download-records
  retention: download-history#change-the-retention-period
  search-the-history: download-history#find-who-downloaded-a-release
  visibility: download-history#download-visibility
email:
  announcements: email#show-an-announcement-to-all-users
  delivery-and-retries: email#email-does-not-arrive
  notification-preferences: email#turn-email-notifications-on-or-off
gleam:
  git-credentials-and-netrc: gleam#store-an-api-key
  gleam-reference: gleam
  use-packages-in-an-application: gleam#use-a-private-library-in-a-project
hosted-docs:
  access-to-private-documentation: hosted-docs#share-a-link-to-private-documentation
  archive-urls-and-size-limits: hosted-docs#publish-or-update-documentation
  hosted-documentation-reference: hosted-docs
  publish-documentation: hosted-docs#publish-or-update-documentation
  search: search#find-a-function-module-or-guide
mirror:
  air-gap: air-gap#export-from-the-connected-hub
  another-hexhub-as-the-upstream: reference/mirror#another-hexhub-as-the-upstream
  cache-expiry: reference/mirror#cache-expiry
  cache-expiry-and-retries: reference/mirror#cache-expiry-and-retries
  central-rules-on-a-branch: reference/mirror#central-rules-on-a-branch
  clusters: reference/mirror#clusters
  custom-upstream: reference/mirror#custom-upstream
  daily-traffic: reference/mirror#daily-traffic
  deleted-packages: reference/mirror#deleted-packages
  disk-space: mirror#limit-or-clear-the-caches-disk-space
  export-and-import: reference/mirror#export-and-import
  hub-detection: reference/mirror#hub-detection
  merged-repository: mirror#use-the-hub-as-a-mirror-merged-repository
  merged-repository-or-transparent-mirror: reference/mirror#merged-repository-or-transparent-mirror
  mirror-freshness-and-polling: mirror#when-new-hexpm-releases-appear
  name-conflicts: reference/mirror#name-conflicts
  names-published-during-an-outage: reference/mirror#names-published-during-an-outage
  outages-and-retries: mirror#build-during-a-hexpm-outage
  partial-lists: reference/mirror#partial-lists
  polling: reference/mirror#polling
  prefetch: mirror#prefetch-a-lock-file
  rejected-rollbacks: reference/mirror#rejected-rollbacks
  releases-listed-offline: reference/mirror#releases-listed-offline
  releases-removed-upstream: reference/mirror#releases-removed-upstream
  retries-and-circuit-breakers: reference/mirror#retries-and-circuit-breakers
  settings: mirror#pause-or-change-the-upstream
  slow-downloads: reference/mirror#slow-downloads
  slow-upstream: reference/mirror#slow-upstream
  verification: reference/mirror#verification
  which-package-is-served: reference/mirror#which-package-is-served
  which-releases-are-served: reference/mirror#which-releases-are-served
  withdrawn-advisories: reference/mirror#withdrawn-advisories
monitoring/README:
  logs: monitoring/README#find-and-read-the-logs
  metrics: reference/monitoring#metrics
  not-reachable-by-other-voters: reference/monitoring#not-reachable-by-other-voters
  request-ids: reference/monitoring#request-ids
monitoring/overview:
  when-checks-run: reference/monitoring#when-checks-run
offboarding:
  access-review: reference/accounts#access-review
  effects: reference/accounts#offboarding-effects
  limits: reference/accounts#offboarding-limits
  notifications: reference/accounts#notifications
  triggers: reference/accounts#offboarding-triggers
operations/backup:
  archive-files: reference/backup#archive-files
  choose-a-backup-type: reference/backup#backup-types
  cost: reference/backup#cost
  disaster-recovery: operations/backup#disaster-recovery-restore-a-backup-on-a-new-server
  exit-codes: reference/backup#exit-codes
  failures: reference/backup#failures
  how-backups-run: reference/backup#how-backups-run
  missing-or-corrupt-objects: reference/backup#missing-or-corrupt-objects
  nodes-that-formed-an-empty-hub: reference/backup#nodes-that-formed-an-empty-hub
  ownership: reference/backup#ownership
  restore-options: reference/backup#restore-options
  restore-to-a-point-in-time: reference/backup#restore-to-a-point-in-time
  retention: reference/backup#retention
  tables-only-archives: reference/backup#tables-only-archives
  undo-a-restore: reference/backup#undo-a-restore
operations/cluster:
  broken-members: reference/cluster#broken-members
  cluster-settings: reference/cluster#cluster-settings
  join-options: reference/cluster#join-options
  lost-releases: reference/cluster#lost-releases
  member-list: reference/cluster#member-list
  membership-changes: reference/cluster#membership-changes
  mixed-versions: reference/cluster#status-fields
  move-a-node: operations/cluster-recovery#move-a-node-to-another-machine
  node-discovery: reference/cluster#node-discovery
  quorum-loss: operations/cluster-recovery#quorum-loss
  recover-from-permanent-quorum-loss: operations/cluster-recovery#recover-from-permanent-quorum-loss
  replace-a-dead-node: operations/cluster-recovery#replace-a-dead-node
  replace-a-node: operations/cluster-recovery#replace-a-node
  replace-a-voter: operations/cluster-recovery#replace-a-voter
  settings-that-the-installer-writes: reference/cluster#settings-that-the-installer-writes
  status-and-health: operations/cluster#check-the-clusters-status
operations/docker:
  run-compose-behind-another-proxy: operations/reverse-proxy#run-compose-behind-another-proxy
operations/install:
  installation-reference: operations/install
  publish-a-first-package-from-a-script: operations/install#publish-and-fetch-a-private-package
  schema-and-upgrade-checks: reference/upgrade-notes#schema-and-upgrade-checks
operations/kubernetes:
  client-ip-addresses: reference/kubernetes#client-ip-addresses
  configuration-as-code: reference/kubernetes#configuration-as-code
  extra-volumes: reference/kubernetes#extra-volumes
  helm-3-and-charts-before-040: reference/kubernetes#helm-3-and-charts-before-040
  ingress-body-size: reference/kubernetes#ingress-body-size
  ingress-controllers-and-gateway-api: reference/kubernetes#ingress-controllers-and-gateway-api
  migrate-to-s3: reference/kubernetes#migrate-to-s3
  move-from-the-manifests-to-helm: reference/kubernetes#move-from-the-manifests-to-helm
  network-policy: reference/kubernetes#network-policy
  older-charts: reference/kubernetes#older-charts
  openshift-user-ids-and-dns-domain: reference/kubernetes#openshift-user-ids-and-dns-domain
  prometheus-operator: reference/kubernetes#prometheus-operator
  read-replicas: reference/kubernetes#read-replicas
  recover-the-root-secret-after-a-rollback: reference/kubernetes#recover-the-root-secret-after-a-rollback
  root-secret: reference/kubernetes#root-secret
  s3-compatible-servers: reference/kubernetes#s3-compatible-servers
  service-account-for-s3: reference/kubernetes#service-account-for-s3
  the-latest-tag: reference/kubernetes#the-latest-tag
operations/leaked-credentials:
  identify-a-key-from-its-secret: reference/leaked-credentials#identify-a-key-from-its-secret
  remove-a-vendors-release-from-projects: reference/leaked-credentials#remove-a-vendors-release-from-projects
  search-by-credential-identity: reference/leaked-credentials#search-by-credential-identity
operations/load-balancers:
  load-balancer-reference: operations/load-balancers
  traefik-limits: operations/traefik#balance-a-cluster-with-traefik
operations/migration:
  import-reference: operations/migration
  repeated-imports: operations/migration#resume-or-repair-an-import
  requests-to-the-source: operations/migration#import-from-a-hex-server
  verification-and-comparison: operations/migration#import-report
operations/package-export:
  directory-layout: operations/package-export#export-packages
  package-export-reference: operations/package-export
  update-rules: operations/package-export#update-or-resume-an-export
operations/production:
  compromised-root-ca: operations/reverse-proxy#compromised-root-ca
operations/read-replicas:
  client-urls: operations/read-replicas#client-setup
  consistency: operations/read-replicas#consistency-and-load-balancers
  read-replica-reference: operations/read-replicas
  role-changes-and-expiry: operations/read-replicas#promote-and-demote
operations/remote-administration:
  automation: operations/remote-administration#run-commands-from-ci
  command-availability: reference/remote-administration#command-availability
  default-hub: reference/remote-administration#default-hub
  http-headers: reference/remote-administration#http-headers
  limits: reference/remote-administration#limits
  revoked-access-during-a-job: reference/remote-administration#revoked-access-during-a-job
  stored-credentials: reference/remote-administration#stored-credentials
operations/reverse-proxy:
  outbound-connections: operations/reverse-proxy#outbound-proxy-and-custom-ca
  tls-and-proxy-reference: operations/reverse-proxy
operations/secret-rotation:
  between-rotation-and-restart: operations/secret-rotation#rotate-manually
  downtime: operations/secret-rotation#downtime-of-a-root-secret-rotation
  limits-of-a-signing-key-rotation: operations/signing-key-rotation#rotate-the-key
  restore-an-earlier-backup: operations/signing-key-rotation#restore-an-earlier-backup
  root-secret-sources: operations/secret-rotation#rotate-the-root-secret
  secret-and-key-rotation-reference: operations/secret-rotation
  verify-earlier-attestations: operations/signing-key-rotation#verify-earlier-attestations
operations/signing-key-rotation:
  limits: operations/signing-key-rotation#rotate-the-key
operations/storage:
  bucket-outages: reference/storage#bucket-outages
  concurrent-changes: reference/storage#concurrent-changes
  disk-read-only: reference/storage#disk-read-only
  migrate-to-or-from-s3: operations/storage#move-package-files-to-or-from-s3
  permission-and-io-errors: reference/storage#permission-and-io-errors
  quotas: operations/storage#set-a-storage-quota-for-an-organization
  shared-storage-in-a-cluster: reference/storage#shared-storage-in-a-cluster
  tables-that-grow: reference/storage#tables-that-grow
  versioned-buckets: reference/storage#versioned-buckets
operations/storage-verification:
  claim-the-storage: operations/storage-verification#resume-halted-or-disabled-garbage-collection
  data-integrity-reference: operations/storage-verification
  garbage-collection-conditions: operations/storage-verification#resume-halted-or-disabled-garbage-collection
  safety-limit: operations/storage-verification#resume-halted-or-disabled-garbage-collection
  table-checks: operations/storage-verification#check-the-database-tables-for-corruption
  table-integrity: operations/storage-verification#check-the-database-tables-for-corruption
  verify-objects: operations/storage-verification#verify-package-files
operations/traefik:
  limits: operations/traefik#balance-a-cluster-with-traefik
operations/upgrade:
  align-member-settings: reference/upgrade-notes#align-member-settings
  changed-behavior-in-040: reference/upgrade-notes#upgrade-to-040
  exposed-credentials: reference/upgrade-notes#exposed-credentials
  replace-the-rebar3-setup: reference/upgrade-notes#replace-the-rebar3-setup
  roll-back: operations/upgrade#roll-back-to-the-previous-version
  security-fixes-in-020: reference/upgrade-notes#upgrade-to-020
  security-fixes-in-030: reference/upgrade-notes#upgrade-to-030
  security-fixes-in-040: reference/upgrade-notes#upgrade-to-040
  upgrade-a-cluster: operations/upgrade#upgrade-a-cluster-without-downtime
  upgrade-from-an-early-build-of-010: reference/upgrade-notes#upgrade-from-an-early-build-of-010
  upgrade-to-020: reference/upgrade-notes#upgrade-to-020
  upgrade-to-030: reference/upgrade-notes#upgrade-to-030
  upgrade-to-040: reference/upgrade-notes#upgrade-to-040
  upgrade-to-050: reference/upgrade-notes#upgrade-to-050
  upgrade-to-060: reference/upgrade-notes#upgrade-to-060
  upgrade-to-070: reference/upgrade-notes#upgrade-to-070
  upgrade-to-080: reference/upgrade-notes#upgrade-to-080
organizations:
  invitations-and-seats: organizations#invite-a-member
  limits: organizations#limits-of-derived-credentials
  manage-members: organizations#add-or-remove-a-member
  organization-reference: organizations
  public-packages-of-an-organization: organizations#transfer-a-public-package-to-an-organization
package-rules:
  advisory-size-limits: reference/package-rules#advisory-size-limits
  air-gapped-hubs: reference/package-rules#air-gapped-hubs
  blocked-releases: reference/package-rules#blocked-releases
  choose-a-mechanism: reference/package-rules#choose-a-mechanism
  correct-extend-or-withdraw-an-advisory: reference/package-rules#correct-extend-or-withdraw-an-advisory
  create-a-policy: reference/package-rules#create-a-policy
  evaluation: reference/package-rules#license-evaluation
  how-records-are-read: reference/package-rules#how-records-are-read
  license-rules: package-rules#block-dependencies-by-license-such-as-gpl
  license-source: reference/package-rules#license-source
  names-and-warnings: reference/package-rules#names-and-warnings
  overrides: reference/package-rules#overrides
  package-rules: package-rules#set-a-cooldown-or-another-package-rule
  package-urls: reference/package-rules#package-urls
  precedence: reference/package-rules#precedence
  reasons: reference/package-rules#reasons
  scope: reference/package-rules#scope
publishing:
  add-the-dependency: developers#add-the-dependency
  browse-packages-and-compare-versions: developers#browse-packages-and-compare-versions
  common-errors: developers#common-errors
  github-actions: publishing#publish-from-ci
  gitlab-ci: publishing#publish-from-ci
  dependencies-of-a-private-package: reference/clients#dependencies-of-a-private-package
  developer-guide-fetch-and-publish-packages: developers
  errors-when-fetching: developers#errors-when-fetching
  fetch-a-private-package: developers#fetch-a-private-package
  manage-owners: publishing#add-a-package-owner-or-maintainer
  rebar3-and-gleam: clients#rebar3
  retire-a-release: publishing#retire-or-deprecate-a-release
  revert-a-release: publishing#revert-or-unpublish-a-release
  set-up-ci: clients#fetch-private-packages-in-ci
  set-up-your-laptop: developers#set-up-your-laptop
  umbrella-projects: reference/clients#umbrella-projects
reference/cli:
  hook: reference/cli#webhook
  hook-add: reference/cli#webhook-add
  hook-list: reference/cli#webhook-list
  hook-log: reference/cli#webhook-log
  hook-remove: reference/cli#webhook-remove
  hook-resend: reference/cli#webhook-resend
  hook-secret: reference/cli#webhook-secret
  hook-switch: reference/cli#webhook-switch
  hook-test: reference/cli#webhook-test
  notice: reference/cli#announcement
  notice-clear: reference/cli#announcement-clear
  notice-set: reference/cli#announcement-set
  notice-show: reference/cli#announcement-show
  upstream: reference/cli#vendor
  upstream-add: reference/cli#vendor-add
  upstream-list: reference/cli#vendor-list
  upstream-public-key: reference/cli#vendor-public-key
  upstream-remove: reference/cli#vendor-remove
  upstream-set: reference/cli#vendor-set
reference/ownership:
  restore-drills: operations/restore-drill#run-a-restore-drill
  staging-hubs: operations/restore-drill#create-a-staging-hub
retention:
  api: retention#retention-api
  effects-of-a-removal: retention#remove-a-release-or-package
  limits: retention#delete-old-releases-with-a-policy
  package-moves: retention#move-a-package
  restore-a-release: retention#restore-a-deleted-release
  retention-and-removal-reference: retention
  retention-runs: retention#delete-old-releases-with-a-policy
  set-a-policy: retention#delete-old-releases-with-a-policy
search:
  indexed-packages-and-versions: search#search-specific-packages
  search-reference: search
secret-scanning:
  choose-a-mode: secret-scanning#block-releases-that-contain-secrets
  exemption-patterns: secret-scanning#exempt-files
  public-packages: secret-scanning#block-releases-that-contain-secrets
  secret-scanning-reference: secret-scanning
sso:
  account-matching: reference/sso#account-matching
  accounts-and-linking: reference/sso#accounts-and-linking
  accounts-from-before-sso: reference/sso#accounts-from-before-sso
  back-channel-logout: reference/sso#back-channel-logout
  change-the-issuer-url: reference/sso#change-the-issuer-url
  deleted-accounts: reference/sso#deleted-accounts
  deprovisioning: reference/sso#deprovisioning
  email-addresses-and-password-resets: reference/sso#email-addresses-and-password-resets
  group-mapping: sso#map-groups-to-roles
  groups: reference/sso#groups
  groups-of-unknown-origin: reference/sso#groups-of-unknown-origin
  limits: reference/sso#scim-limits
  re-checks: reference/sso#re-checks
  releases-before-050: reference/sso#accounts-of-deleted-scim-users
  replace-the-provider: reference/sso#replace-the-provider
  required-group: sso#restrict-sign-in-to-a-group
  suspension: reference/sso#suspension
trusted-publishing:
  configure-trusted-publishing: trusted-publishing#publish-from-github-actions-or-gitlab-ci-without-an-api-key
  publishers-in-the-api: trusted-publishing#manage-issuers-and-publishers
  trusted-publishing-reference: trusted-publishing
  workload-identity-conditions: trusted-publishing#workload-identity-in-hex-26
upstream-signing:
  check-the-newest-clients-against-hexpm: contributing/releasing#check-the-newest-clients-against-hexpm
  upstream-signing: upstream-signing
  upstream-signing-reference: upstream-signing
vendor-repositories:
  add-an-upstream: vendor-repositories#add-a-vendors-repository-as-an-upstream
  vendor-repository-reference: vendor-repositories
vulnerability-gate:
  alerts: reference/vulnerability-gate#alerts
  dependencies-that-are-not-checked: reference/vulnerability-gate#dependencies-that-are-not-checked
  findings: reference/vulnerability-gate#findings
  limits: reference/vulnerability-gate#limits
  outcomes: reference/vulnerability-gate#outcomes
  parameters: reference/vulnerability-gate#parameters
  private-packages: reference/vulnerability-gate#private-packages
  release-status: reference/vulnerability-gate#release-status
  retention: reference/vulnerability-gate#retention
  unknown-facts: reference/vulnerability-gate#unknown-facts
webhooks:
  announcement-rules: email#show-an-announcement-to-all-users
  automatic-email-verification: email#email-verification
  commands: webhooks#send-events-to-your-own-endpoint
  email-delivery-and-retries: email#email-does-not-arrive
  event-filters: webhooks#send-events-to-your-own-endpoint
  events: webhooks#send-events-to-your-own-endpoint
  retries-and-delivery-history: webhooks#resend-a-failed-delivery
  webhook-and-email-reference: webhooks
  webhook-retries: webhooks#resend-a-failed-delivery
