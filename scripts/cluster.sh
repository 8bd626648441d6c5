#!/usr/bin/env bash
# Manage the nodes that run from this checkout: start, stop, join, change roles, leave and status.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname -- "${BASH_SOURCE[0]}")/lib.sh"

usage() {
  cat <<'TEXT'
usage: ./scripts/cluster.sh COMMAND

  start            run a node in the foreground; Ctrl-C stops it
  start --detach   run a node in the background and wait until it responds;
                   its hexhub.pid and hexhub.log are in its data directory
  stop             stop the node called NODE_NAME
  stop --all       stop every node that runs from this checkout
  join NAME@HOST[:CLUSTER_PORT] [--replica] [--force --discard NODE_NAME]
                   join the cluster of that node. Applies to the node selected by
                   NODE_NAME or PORT, or else to every node of this checkout that
                   is not yet a member. A node with user data is rejected unless
                   --force --discard names it, which deletes that data.
                   With --replica, the node joins as a read replica and never votes
  promote [NAME]   make a read replica a voter
  demote [NAME]    make a voter a read replica; for both commands, NAME defaults
                   to the node selected by NODE_NAME or PORT
  leave            remove the node selected by NODE_NAME or PORT from its cluster,
                   after copying its objects; --skip-copy may lose releases
  status [--json]  show the nodes that run from this checkout;
                   exit code 0: all healthy, 1: some unhealthy, 3: none running
  help             show this help

Settings come from the environment: PORT (4000), NODE_NAME (hex_hub1),
DATA_DIR (data/NODE_NAME), HEXHUB_HOST (127.0.0.1), HEXHUB_URL and more;
.venv/bin/hexhub config show lists them all.
TEXT
}

wrong_usage() {
  say "error: $1"
  usage >&2
  exit 2
}

# nodes COMMAND [OPTION]: runs scripts/nodes.py, which imports the installed dependencies.
nodes() {
  if [ ! -x "$VENV/bin/hexhub" ]; then
    # Only a node creates this directory, and it may have outlived a deleted .venv.
    [ -d "$ROOT/data" ] || report_no_nodes "$@"
    ensure_installed
  fi
  cd -- "$ROOT"
  exec "$VENV/bin/python" -m scripts.nodes "$@"
}

report_no_nodes() {
  local none="no node runs from this checkout"
  case "$*" in
    status) echo "$none" && exit 3 ;;
    "status --json") echo "[]" && exit 3 ;;
    "stop --all") echo "$none" && exit 0 ;;
    stop) echo "${HEXHUB_NODE_NAME:-${NODE_NAME:-hex_hub1}} is not running" && exit 0 ;;
    *) fail "$none; start one with ./scripts/cluster.sh start --detach" ;;
  esac
}

command=${1:-help}
[ $# -eq 0 ] || shift
if [ "$command" = join ]; then
  case "$#:${1:-}:${2:-}:${3:-}:${4:-}:${5:-}" in
    ?:-*) wrong_usage "join takes NAME@HOST[:CLUSTER_PORT] before its options" ;;
    1:* | 2:*:--replica::: | 4:*:--force:--discard:?*:) ;;
    5:*:--replica:--force:--discard:* | 5:*:--force:--discard:*:--replica) ;;
    *) wrong_usage "join takes NAME@HOST[:CLUSTER_PORT], and optionally --replica and --force --discard NODE_NAME" ;;
  esac
  nodes join "$@"
fi
[ $# -le 1 ] || wrong_usage "one option at most"
case "$command ${1:-}" in
  "start ")
    extra=$(wanted_extra) || exit 1
    ensure_installed "$extra"
    exec "$VENV/bin/hexhub" serve
    ;;
  "start --detach")
    extra=$(wanted_extra) || exit 1
    ensure_installed "$extra"
    nodes start
    ;;
  "stop " | "stop --all") nodes stop ${1+"$1"} ;;
  "leave " | "leave --skip-copy") nodes leave ${1+"$1"} ;;
  "promote -"* | "demote -"*) wrong_usage "$command has no option $1" ;;
  "promote "* | "demote "*) nodes "$command" ${1+"$1"} ;;
  "status " | "status --json") nodes status ${1+"$1"} ;;
  "help " | "--help " | "-h ") usage ;;
  "start "* | "stop "* | "leave "* | "status "* | "help "*) wrong_usage "$command has no option $1" ;;
  *) wrong_usage "unknown command $command" ;;
esac
