#!/usr/bin/env bash
# Run the tests: ./scripts/test.sh [TIER] [--python 3.N] [--cov] [--install] [pytest arguments]
#   --extended the in-process models, long scenarios and large tables
#   --gate     the release tests in .ci/gate.txt, with the current Hex and rebar3
#   --release  the routine release tests and the full property tests, with the current clients
#   --complete the same with the whole matrices of clients, releases and proxies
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

options=() tier=default version='' install=
while :; do
  case ${1:-} in # the last -m overrides the one in pyproject.toml
    --extended) options+=(-m "extended and (smoke or not release) and not long") ;;
    --gate)
      options+=(-m "release and not smoke and not long" --selection=.ci/gate.txt) tier=gate
      export TEST_CLIENTS=current
      ;;
    --release)
      options+=(-m "(release or hypothesis) and not long and not matrix") tier=release
      export TEST_CLIENTS=${TEST_CLIENTS:-current}
      ;;
    --complete) options+=(-m "(release or hypothesis) and not long") tier=release ;;
    --long) options+=(-m "long or not long") tier=release ;;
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
[ -z "$install" ] || install_test_programs "$tier"
select_mix
cd -- "$ROOT"
use_memory
unset PYTHONDONTWRITEBYTECODE # cached bytecode halves the startup time of test nodes
# Four workers keep two cores busy while tests wait for elections. Each file stays on one worker
# to share its fixtures. The last -n wins: pass `-n 0` to debug. A crashed worker restarts only
# once, because it reruns its file and would crash again.
exec "$VENV/bin/python" -m pytest -n 4 --dist loadfile --no-loadscope-reorder --max-worker-restart 1 \
  ${options[@]+"${options[@]}"} "$@"
