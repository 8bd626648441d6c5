# Ingress: HTTP from every pod unless its rule has `from`, and the cluster port from members.
# Egress: DNS, members and common service ports. Other ports are dropped silently: add them here.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hexhub
  labels: {app.kubernetes.io/name: hexhub}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: hexhub}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: http, protocol: TCP}
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: hexhub}
      ports:
        - {port: cluster, protocol: TCP}
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    - to:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: hexhub}
      ports:
        - {port: 5000, protocol: TCP}
    # Upstream, bucket and advisories; through a proxy or from a server inside, 80, 3128 and 8080.
    - ports:
        - {port: 443, protocol: TCP}
        - {port: 80, protocol: TCP}
        - {port: 3128, protocol: TCP}
        - {port: 8080, protocol: TCP}
    # Mail: SMTP_URL.
    - ports:
        - {port: 25, protocol: TCP}
        - {port: 465, protocol: TCP}
        - {port: 587, protocol: TCP}
    # MinIO: AWS_S3_PORT. Traces: HEXHUB_OTEL_ENDPOINT. Another hub as upstream.
    - ports:
        - {port: 9000, protocol: TCP}
        - {port: 4318, protocol: TCP}
        - {port: 4000, protocol: TCP}
