# Sourced first by process 1 of a machine's namespaces (machine.py).
# shellcheck shell=bash

hostname node
mount -t sysfs sysfs /sys
# Inside the cgroup namespace, these mounts show only the machine's own subtree.
mount -t tmpfs tmpfs /sys/fs/cgroup
while read -r controllers; do
  directory=/sys/fs/cgroup/${controllers#name=}
  mkdir "$directory"
  mount -t cgroup -o "${controllers/#name=/none,name=}" cgroup "$directory"
done <cgroups
for directory in /run /var/lib /var/log; do mount -t tmpfs tmpfs $directory; done
mount --make-rshared / # with the containers only, because unshare made every mount private
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables

# daemon PROGRAM ARGUMENT...
daemon() { "$@" >"log/$1.log" 2>&1 & }

# wait_for COMMAND...
wait_for() {
  local end=$((SECONDS + 240))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $end ] || { echo "timed out: $*" && tail log/*.log && exit 1; }
    sleep 0.5
  done
}
