#!/usr/bin/env bash
# Run the tests: ./scripts/test.sh [TIER] [--python 3.N] [--cov] [--install] [pytest arguments]
#   --extended the in-process models, long scenarios and large tables
#   --gate     the release tests in .ci/gate.txt, with the current Hex and rebar3
#   --release  the routine release tests and the full property tests, with the current clients
#   --complete the same with the whole matrices of clients, releases and proxies
#   --oldest-clients
#              the tests that are marked mix or rebar3, with the oldest clients
#   --long     every test
#   --python   use this version of Python, in a separate environment if .venv has another
#   --cov      report branch coverage of the code that runs in the test processes
#   --install  install the external programs even though only some tests are selected
# Paths are relative to the checkout. With a path or -k, only the Python packages are installed.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname -- "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=scripts/test_programs.sh
. "$ROOT/scripts/test_programs.sh"

# Tests fsync thousands of small files, so use tmpfs if there is enough memory. Files there survive
# kill -9 as they do on a disk.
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

# Succeeds if these pytest arguments select tests by path or name.
selects_tests() {
  local each previous=
  for each in "$@"; do
    case "$previous $each" in
      --deselect\ * | --ignore\ * | --ignore-glob\ *) ;;
      *) [[ $each != -k* && ($each == -* || /$each != */tests/?*) ]] || return 0 ;;
    esac
    previous=$each
  done
  return 1
}

# select_tier PROGRAMS MARKERS [CLIENTS]: this -m overrides the one in pyproject.toml.
select_tier() {
  [ -z "$tier" ] || fail "only one tier can run at a time. Run this script once for each."
  tier=$1
  options+=(-m "$2")
  [ -z "${3:-}" ] || export TEST_CLIENTS=$3
}

RELEASE="(release or hypothesis) and not long"
options=() tier='' version='' install=
while :; do
  case ${1:-} in
    --extended) select_tier default "extended and (smoke or not release) and not long" ;;
    --gate)
      select_tier gate "release and not smoke and not long" current
      options+=(--selection=.ci/gate.txt)
      ;;
    --release) select_tier release "$RELEASE and not matrix" "${TEST_CLIENTS:-current}" ;;
    --complete) select_tier release "$RELEASE" "${TEST_CLIENTS:-current}" ;;
    --oldest-clients) select_tier release "(mix or rebar3) and not long and not matrix" oldest ;;
    --long) select_tier release "long or not long" ;;
    --cov) options+=(--cov=hexhub --cov=cluster --cov-branch --cov-report=term:skip-covered) ;;
    --python)
      [[ ${2:-} == 3.1[1-9] ]] || fail "--python needs a version from 3.11, such as: --python 3.14"
      version=$2
      shift
      ;;
    --install) install=true ;;
    *) break ;;
  esac
  shift
done
selects_tests "$@" || install=true
install_test_environment "$install"
[ -z "$version" ] || select_python "$version"
[ -z "$install" ] || install_test_programs "${tier:-default}"
select_mix
cd -- "$ROOT"
while [ $# != 0 ]; do # pytest takes the value of `--subject cluster` for a path
  if [ "$1" = --subject ] && [ $# -gt 1 ]; then options+=("$1=$2") && shift; else options+=("$1"); fi
  shift
done
use_memory
unset PYTHONDONTWRITEBYTECODE # cached bytecode halves the startup time of test nodes
# Four workers keep two cores busy while tests wait for elections. Each file stays on one worker
# to share its fixtures. The last -n wins: pass `-n 0` to debug. A crashed worker restarts only
# once, because it reruns its file and would crash again.
exec "$VENV/bin/python" -m pytest -n 4 --dist loadfile --no-loadscope-reorder --max-worker-restart 1 \
  ${options[@]+"${options[@]}"}
