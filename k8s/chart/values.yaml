# The name of every object. It cannot be changed after installation.
name: hexhub

# The public URL of the hub.
url: "https://hub.example.org"

image:
  repository: hexhub
  # Set a version. With `latest`, the pods may run another version than the chart's.
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of voters: 1, 3 or 5. A three-node cluster tolerates one node failure.
replicas: 3
# Allows an upgrade that deletes voters' pods. Set it only after they have left the cluster.
confirmScaleDown: false
# The revision that may restart the voters while one is not ready. The chart's error names it.
confirmRestart: 0

# Nodes that add read capacity and never vote, behind the Service NAME-replica.
readReplicas:
  count: 0
  # Added to `settings` on the replicas, such as HEXHUB_REPLICA_OBJECTS.
  settings: {}
  # If empty, these default to the top-level values of the same name.
  storage: {}
  resources: {}
  nodeSelector: {}
  tolerations: []

# Any setting of docs/reference/configuration.md, such as LOG_FORMAT. Secrets belong below `secrets`.
settings: {}

# Configuration as code, in the format of `hexhub export`. Changes apply without a restart. Define the
# environment variables that it refers to in `secrets.settings`.
hub: {}

# IP addresses of the ingress controller, usually the pod network. Any pod in this range that can
# reach the hub can claim another IP address: narrow the range, or set `networkPolicy.httpFrom`.
behindProxy: "10.0.0.0/8"
# Confirms that only proxies reach the hub from `behindProxy`. With a range, HEXHUB_ADMIN_NETWORKS
# requires this or `networkPolicy.httpFrom`.
confirmBehindProxy: false

secrets:
  # An existing Secret with the key secret_key_base and a key for each name in `secrets.settings`.
  # If empty, the chart creates one.
  existing: ""
  # The initial root secret (openssl rand -hex 32). If empty, it is generated. Helm never replaces
  # it. Back it up. With tools that only render, such as Argo CD, use `existing`.
  secretKeyBase: ""
  generate: true
  # Secret settings. With `existing`, only their names and the ports in their URLs are used.
  settings: {}

# Helm cannot change these. To enlarge the volumes, see docs/operations/kubernetes.md.
storage:
  # Use block storage. NFS, EFS and SMB can corrupt the database.
  class: ""
  size: 20Gi

# Objects in a bucket instead of on the disks.
s3:
  bucket: ""
  region: ""
  host: ""
  port: ""
  # For a server such as MinIO: http or https, and whether the bucket is in the URL's path.
  scheme: ""
  pathStyle: false

# Incremental backups to S3. A generated root secret requires HEXHUB_BACKUP_PASSPHRASE in
# `secrets.settings`.
backup:
  # s3://BUCKET/PREFIX; empty: disabled.
  destination: ""
  every: 5m
  # Daily backups to retain, in addition to all backups of the last 24 hours.
  keep: 7
  # The server's URL and region, if they differ from `s3`.
  endpoint: ""
  region: ""

# The restore Job, only for `helm template`. See docs/operations/kubernetes.md.
restore:
  # s3://BUCKET/PREFIX, or a file or directory in one of `extraVolumes`.
  from: ""
  # The newest backup at or before this ISO 8601 time; empty: the newest backup.
  at: ""
  # Defaults to the passphrase of scheduled backups.
  passphraseFile: ""
  # Replaces the hub in the volume of NAME-0, and retains its data in that volume.
  replace: false

# Makes that Job recover from the loss of the other voters' volumes, instead of restoring a backup.
recover:
  # The surviving voter, such as hexhub-2.
  pod: ""
  # Every other voter. Writes that only they stored are lost.
  discard: []

ingress:
  enabled: false
  class: ""
  annotations: {}
  # Upload limit for ingress-nginx, whose default is 1 MB. The hub enforces HEXHUB_PACKAGE_SIZE itself.
  bodySize: 129m
  # A Secret with the certificate for the host of `url`, which cert-manager can make; empty: no TLS.
  tlsSecret: ""

networkPolicy:
  enabled: true
  # Additional egress ports. Common ports, and those of URLs in these values, are already open.
  ports: []
  # NetworkPolicy peers that may reach the HTTP port, such as the ingress controller; empty: all.
  httpFrom: []

disruptionBudget:
  enabled: true

# For the Prometheus operator. Without it the pods' annotations lead Prometheus there.
serviceMonitor:
  enabled: false
  interval: 30s
  # The `job` label of voters and replicas, which the alert rules select.
  job: hexhub
  # Labels by which Prometheus selects the ServiceMonitor.
  labels: {}
  # A Secret whose key `key` contains an administrator's API key.
  keySecret: ""

# `required`: each member on a machine of its own; `preferred`: where there are enough machines.
antiAffinity: required

resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 1Gi}

nodeSelector: {}
tolerations: []
podAnnotations: {}
# Overrides fields of the pods' securityContext, such as runAsUser and fsGroup (10001).
podSecurityContext: {}
# Lets OpenShift assign the user and group IDs, and opens its DNS port.
openShift: false
# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local

# For example, to give the pods an IAM role for S3.
serviceAccount:
  create: false
  # Defaults to `name` if the chart creates the account, and to the namespace's default otherwise.
  name: ""
  annotations: {}

# For example, a backup volume or a CA certificate.
extraVolumes: []
extraVolumeMounts: []
