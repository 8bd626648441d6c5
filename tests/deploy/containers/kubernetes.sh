# Starts a one-node Kubernetes cluster, with the images in ARCHIVES. Sourced after isolate.sh.
# It does not enforce network policies.
# shellcheck shell=bash

node_ip=10.244.0.1
export KUBECONFIG=$PWD/kubeconfig

configure() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,1,system:masters" >tokens
  openssl genrsa -out accounts.key 2048 2>/dev/null
  openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=kubernetes -keyout tls.key -out tls.crt \
    -addext "subjectAltName=IP:127.0.0.1,IP:$node_ip" 2>/dev/null
  (umask 077 && cat >kubeconfig) <<END
apiVersion: v1
kind: Config
clusters: [{name: local, cluster: {server: "https://127.0.0.1:6443", certificate-authority: $PWD/tls.crt}}]
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: local, context: {cluster: local, user: admin}}]
current-context: local
END
  mkdir -p cni
  cat >cni/10-bridge.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "10.244.0.0/16", "gateway": "$node_ip", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
  cat >containerd.toml <<END
version = 2
root = "$PWD/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "docker.io/library/pause:1"
  restrict_oom_score_adj = true # Needs no CAP_SYS_RESOURCE.
  disable_apparmor = true
  cni = {bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni"}
END
  : >resolv.conf
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
clusterDNS: [$node_ip]
clusterDomain: cluster.local
resolvConf: $PWD/resolv.conf
volumePluginDir: $PWD/volume-plugins
podLogsDir: $PWD/log/pods
protectKernelDefaults: true
failSwapOn: false
oomScoreAdj: 0
makeIPTablesUtilChains: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 1Mi}
END
  cat >kube-proxy.yaml <<END
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: {kubeconfig: $KUBECONFIG}
mode: nftables
clusterCIDR: 10.244.0.0/16
oomScoreAdj: 0
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
END
  # Answers are cached for 30 seconds, as in most clusters. Nothing is forwarded.
  cat >Corefile <<END
.:53 {
  bind $node_ip
  errors
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $KUBECONFIG local
    ttl 30
  }
  cache 30
  loadbalance
}
END
}

# A pool of volumes that look like new block volumes: owned by root, with lost+found. Unlike hostPath
# volumes, `local` ones get fsGroup applied. A released volume is never reused.
volumes() {
  echo '{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
    "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}'
  for number in {1..40}; do
    mkdir -p "volumes/$number" && mkdir -m 700 "volumes/$number/lost+found"
    cat <<END
{"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "volume-$number"}, "spec": {
  "storageClassName": "local", "capacity": {"storage": "50Gi"}, "accessModes": ["ReadWriteOnce"],
  "local": {"path": "$PWD/volumes/$number"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [
  {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node"]}]}]}}}}
END
  done
}

# The kubelet requires these settings of the host. It receives copies, so that it changes none.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  echo "${setting#*=}" >"/run/sysctl-${setting//[\/=]/-}"
  mount --bind "/run/sysctl-${setting//[\/=]/-}" "/proc/sys/${setting%=*}"
done
ip link add cni0 address 02:00:00:00:00:01 type bridge
ip address add $node_ip/16 dev cni0
ip link set cni0 up
ip route add 10.96.0.0/16 dev cni0

configure
mkdir log/pods
daemon containerd --config containerd.toml
daemon etcd --unsafe-no-fsync --data-dir etcd
daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node_ip \
  --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens \
  --service-cluster-ip-range 10.96.0.0/16 --kubelet-preferred-address-types InternalIP \
  --service-account-issuer https://local --service-account-key-file accounts.key \
  --service-account-signing-key-file accounts.key
wait_for ctr version
for archive in "$ARCHIVES"/*.tar; do ctr --namespace k8s.io images import "$archive"; done
for image in $(ctr --namespace k8s.io images list --quiet | grep library/hexhub:); do
  ctr --namespace k8s.io images tag "$image" "registry.example.com/${image##*/}"
done
wait_for kubectl get --raw /readyz
daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
  --root-ca-file tls.crt --flex-volume-plugin-dir "$PWD/volume-plugins"
daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
daemon kubelet --config kubelet.yaml --kubeconfig kubeconfig --root-dir "$PWD/kubelet" --node-ip $node_ip
wait_for kubectl wait --for=condition=Ready node/node --timeout=5s
daemon kube-proxy --config kube-proxy.yaml
daemon coredns -conf Corefile
volumes | kubectl apply -f -
wait_for kubectl get serviceaccount default
