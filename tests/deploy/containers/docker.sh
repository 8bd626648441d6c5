# Starts Docker, with the images in ARCHIVES. Sourced after isolate.sh.
# shellcheck shell=bash

# Docker writes a key to /etc/docker, and forwards DNS queries to the host's name servers.
# It would replace a loopback address with public servers, so this names its own bridge.
mount -t tmpfs tmpfs /etc/docker
echo 'nameserver 172.17.0.1' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
export DOCKER_HOST=unix://$PWD/docker.sock
daemon dockerd --host "$DOCKER_HOST" --data-root "$PWD/docker" --exec-opt native.cgroupdriver=cgroupfs
wait_for docker info
for archive in "$ARCHIVES"/*.tar; do docker load --input "$archive"; done
