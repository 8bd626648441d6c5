# Settings: see docs/reference/configuration.md. Pods read them at startup.
apiVersion: v1
kind: ConfigMap
metadata:
  name: hexhub
  labels: {app.kubernetes.io/name: hexhub}
data:
  HEXHUB_URL: "https://hub.example.org"
  # IP addresses of the ingress controller. Any pod in this range that can reach the hub can claim
  # another IP address, and so pass HEXHUB_ADMIN_NETWORKS. See docs/reference/kubernetes.md.
  BEHIND_PROXY: "10.0.0.0/8"
  CLUSTERING_ENABLED: "true"
  CLUSTER_EXPECT: "3"
  CLUSTER_DISCOVERY_TYPE: "dns"
  CLUSTER_DNS_HOSTNAME: "hexhub-peers"
  LOG_FORMAT: "json"
