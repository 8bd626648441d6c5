# Settings: see docs/configuration.md. Pods read them at startup.
apiVersion: v1
kind: ConfigMap
metadata:
  name: hexhub
  labels: {app.kubernetes.io/name: hexhub}
data:
  HEXHUB_URL: "https://hub.example.org"
  # Addresses of the ingress: the pods' network. Any client in this range can choose its IP address.
  BEHIND_PROXY: "10.0.0.0/8"
  CLUSTERING_ENABLED: "true"
  CLUSTER_EXPECT: "3"
  CLUSTER_DISCOVERY_TYPE: "dns"
  CLUSTER_DNS_HOSTNAME: "hexhub-peers"
  LOG_FORMAT: "json"
