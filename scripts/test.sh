#!/usr/bin/env bash
# Run the tests: ./scripts/test.sh [--release | --long] [--cov] [pytest arguments]
#   --release  only the slower release tests, which CI runs after the default ones
#   --long     every test
#   --cov      report branch coverage of the code that runs in the test processes
# Paths are relative to the checkout.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname -- "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=scripts/test_programs.sh
. "$ROOT/scripts/test_programs.sh"

# Tests sync thousands of small files, which takes no time in memory. There a kill -9 spares them as
# it does on a disk.
use_memory() {
  [ -z "${TMPDIR:-}" ] && [ -w /dev/shm ] && [ -r /proc/meminfo ] && command -v df >/dev/null || return 0
  local name free room at options
  while read -r _ at _ options _; do # tests also run scripts that they write
    [[ $at != /dev/shm || $options != *noexec* ]] || return 0
  done </proc/mounts
  while read -r name free _ && [ "$name" != MemAvailable: ]; do :; done </proc/meminfo
  { read -r _ && read -r _ _ _ room _; } < <(df -Pk /dev/shm)
  if [ "${free:-0}" -gt $((8 << 20)) ] && [ "$room" -gt $((4 << 20)) ]; then
    export TMPDIR=/dev/shm
  fi
}

options=()
while :; do
  case ${1:-} in # the last -m overrides the one in pyproject.toml
    --release) options+=(-m "release and not long") ;;
    --long) options+=(-m "long or not long") ;;
    --cov) options+=(--cov=hexhub --cov=cluster --cov-branch --cov-report=term:skip-covered) ;;
    *) break ;;
  esac
  shift
done
ensure_installed dev
install_test_programs
cd -- "$ROOT"
use_memory
unset PYTHONDONTWRITEBYTECODE # hundreds of nodes start, in half the time when compiled once
# Two processes, because much of a test's time is waiting for nodes to come and go; tests of a file
# stay together, for they share what its fixtures start. The last -n wins: `-n 0` for a debugger.
# A process that died would begin its file anew, and die again: twice is enough to know.
exec "$VENV/bin/python" -m pytest -n 2 --dist loadfile --no-loadscope-reorder --max-worker-restart 1 \
  ${options[@]+"${options[@]}"} "$@"
