# One node:            docker compose up -d
# Three behind HAProxy: ./secrets/secret_key_base must hold 64 random hex digits
#   (mkdir -p secrets && openssl rand -hex 32 > secrets/secret_key_base), haproxy.cfg comes from
#   hexhub gen-config haproxy --no-tls --node hub1:4000 --node hub2:4000 --node hub3:4000 > haproxy.cfg
#   docker compose --profile cluster up -d hub1 hub2 hub3 proxy
x-node: &node
  image: hexhub:${HEXHUB_VERSION:-latest}
  build: .
  user: "10001:10001"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: ["/tmp:size=64m,mode=1777"]
  restart: unless-stopped
  stop_grace_period: 35s
  ulimits:
    nofile: 65536

x-member: &member
  <<: *node
  profiles: [cluster]
  secrets: [secret_key_base]
  networks: [inside]

x-cluster: &cluster
  SECRET_KEY_BASE_FILE: /run/secrets/secret_key_base
  CLUSTERING_ENABLED: "true"
  CLUSTER_NODES: "hub1@hub1:5000,hub2@hub2:5000,hub3@hub3:5000"
  BEHIND_PROXY: "172.30.40.254"
  PHX_HOST: ${PHX_HOST:-hub.example.org}

services:
  hexhub:
    <<: *node
    environment:
      HEXHUB_URL: ${HEXHUB_URL:-http://localhost:4000}
      HEXHUB_PLAIN_HTTP: "true"
    ports: ["127.0.0.1:4000:4000"]
    volumes: ["data:/data"]

  hub1:
    <<: *member
    environment: {<<: *cluster, NODE_NAME: hub1, CLUSTER_ADVERTISE: hub1}
    volumes: ["data1:/data"]
  hub2:
    <<: *member
    environment: {<<: *cluster, NODE_NAME: hub2, CLUSTER_ADVERTISE: hub2}
    volumes: ["data2:/data"]
  hub3:
    <<: *member
    environment: {<<: *cluster, NODE_NAME: hub3, CLUSTER_ADVERTISE: hub3}
    volumes: ["data3:/data"]
  proxy:
    image: haproxy:lts
    profiles: [cluster]
    depends_on: [hub1, hub2, hub3]
    networks: {inside: {ipv4_address: 172.30.40.254}}
    ports: ["127.0.0.1:4000:4000"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    restart: unless-stopped

networks:
  inside:
    ipam:
      config: [{subnet: 172.30.40.0/24}]

volumes:
  data: {}
  data1: {}
  data2: {}
  data3: {}

secrets:
  secret_key_base:
    file: ./secrets/secret_key_base
