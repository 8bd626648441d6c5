# Creates and updates the checkout's .venv. Sourced by the other scripts and by .ci/run.
# shellcheck shell=bash

ROOT=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd -P)
VENV="$ROOT/.venv"
SYSTEM_PYTHON=${DPKG_ROOT:-}/usr/bin/python3

say() { printf '%s\n' "$*" >&2; }

fail() {
  say "error: $*"
  exit 1
}

# Runs the program, because it may be a broken shim.
is_supported_python() { "$1" -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; }

has_venv_module() { "$1" -c 'import venv, ensurepip' 2>/dev/null; }

# Distributions build Python with profile-guided optimization, and version managers by default do
# not: HexHub takes a sixth longer on theirs. On 3.15, installing needs headers that may be missing.
prefers_system_python() {
  [ -z "${PYTHON:-}" ] && [[ $OSTYPE != darwin* ]] &&
    "$SYSTEM_PYTHON" -c 'import sys; sys.exit(not (3, 11) <= sys.version_info < (3, 15))' 2>/dev/null
}

# Prints the path of Python 3.11 or newer.
find_python() {
  if prefers_system_python && has_venv_module "$SYSTEM_PYTHON"; then
    printf '%s\n' "$SYSTEM_PYTHON"
    return
  fi
  local name
  for name in ${PYTHON:-} python3.11 python3.12 python3.13 python3.14 python3.15 python3 python; do
    if is_supported_python "$name"; then
      command -v "$name"
      return
    fi
  done
  fail "HexHub needs Python 3.11 or newer, and none was found on PATH (or name one: PYTHON=/path/to/python3)"
}

# The content of an installation stamp. A new checkout path or dependency forces a reinstall.
installed_from() {
  printf '%s\n' "$ROOT"
  cat "$ROOT/pyproject.toml" "$ROOT/constraints.txt"
}

# is_installed STAMP...: succeeds if any of these stamps is up to date.
is_installed() {
  [ -x "$VENV/bin/python" ] && [ -x "$VENV/bin/hexhub" ] || return 1
  local wanted stamp
  wanted=$(installed_from)
  for stamp in "$@"; do
    [ -f "$VENV/$stamp" ] && [ "$(cat "$VENV/$stamp")" = "$wanted" ] && return 0
  done
  return 1
}

# ensure_installed [s3|dev]: needs no network and only milliseconds when .venv is up to date.
ensure_installed() {
  local extra=${1:-} stamps
  case $extra in
    dev) stamps=(.installed-dev) ;; # dev includes s3
    s3) stamps=(.installed-dev .installed-s3) ;;
    *) stamps=(.installed-dev .installed-s3 .installed) ;;
  esac
  is_installed "${stamps[@]}" && return

  local python
  python=$(find_python) || exit 1
  mkdir -p "$ROOT/data/run" || fail "$ROOT/data cannot be written"
  # flock is released when the descriptor closes, so a killed process leaves no stale lock.
  exec 9>"$ROOT/data/run/install.lock"
  if ! "$python" -c 'import fcntl; fcntl.flock(9, fcntl.LOCK_EX | fcntl.LOCK_NB)' 2>/dev/null; then
    say "Another start is installing; waiting for it …"
    "$python" -c 'import fcntl; fcntl.flock(9, fcntl.LOCK_EX)' || fail "cannot lock $ROOT/data/run/install.lock"
  fi
  if ! is_installed "${stamps[@]}"; then
    make_venv "$python"
    install_project "$extra"
  fi
  exec 9>&-
}

# Prints the optional dependency group that the current settings require.
wanted_extra() {
  is_installed .installed-dev .installed-s3 && return
  local python
  python=$(find_python) || exit 1
  (cd "$ROOT" && "$python" -m scripts.extras)
}

# make_venv PYTHON: reuses a working .venv, unless the checkout has moved.
make_venv() {
  local python=$1 wanted="sys, pip"
  ! command -v uv >/dev/null || wanted=sys
  if "$VENV/bin/python" -c "import $wanted"'; sys.exit(sys.version_info < (3, 11))' 2>/dev/null &&
    { [ ! -f "$VENV/.place" ] || [ "$(cat "$VENV/.place")" = "$ROOT" ]; }; then
    return
  fi
  # uv is faster, and needs neither the venv module nor pip.
  if command -v uv >/dev/null && rm -rf "$VENV" && uv venv -q --python "$python" "$VENV" 2>/dev/null; then
    printf '%s\n' "$ROOT" >"$VENV/.place"
    return
  fi
  has_venv_module "$python" ||
    fail "$python has no venv module: install it (Debian, Ubuntu: apt install python3-venv) and start again"
  say "Creating ${VENV#"$ROOT"/} with $python …"
  local output
  output=$("$python" -m venv --clear "$VENV" 2>&1) ||
    fail "$python cannot create $VENV: $(printf '%s' "$output" | tail -n 1)"
  printf '%s\n' "$ROOT" >"$VENV/.place"
}

# install_project [s3|dev]
install_project() {
  local extra=${1:-} log="$VENV/install.log" began=$SECONDS
  say "Installing HexHub${extra:+ with the $extra extra} into ${VENV#"$ROOT"/}; this is done once …"
  rm -f "$VENV/.installed${extra:+-$extra}"
  : >"$log"
  [ "$extra" != dev ] || fetch_uv
  if ! with_uv ".${extra:+[$extra]}" && ! with_pip ".${extra:+[$extra]}"; then
    if grep -qE 'connection broken by|Max retries exceeded|name resolution|ConnectTimeout|ReadTimeout' "$log"; then
      fail "the package index cannot be reached: connect to the network or point pip at an index (PIP_INDEX_URL), and start again; details in $log"
    fi
    fail "installing failed: $(grep -o 'ERROR: .*' "$log" | head -n 1); details in $log"
  fi
  installed_from >"$VENV/.installing"
  mv "$VENV/.installing" "$VENV/.installed${extra:+-$extra}"
  say "Installed in $((SECONDS - began)) s"
}

# Installing uv first saves minutes on the development dependencies.
fetch_uv() {
  command -v uv >/dev/null && return
  (cd "$ROOT" && PIP_USER=0 "$VENV/bin/python" -m pip install --retries 0 --timeout 15 uv) >>"$log" 2>&1 || true
}

find_uv() { command -v uv || command -v "$VENV/bin/uv"; }

# Exports pip's index settings under the names that uv reads.
use_pip_index() {
  local index=${PIP_INDEX_URL:-}
  [ -n "$index" ] || index=$(python3 -m pip config get global.index-url 2>/dev/null) || index=
  [ -z "$index" ] || export UV_DEFAULT_INDEX=${UV_DEFAULT_INDEX:-$index}
  [ -z "${PIP_FIND_LINKS:-}" ] || export UV_FIND_LINKS=${UV_FIND_LINKS:-$PIP_FIND_LINKS}
  [ -z "${PIP_NO_INDEX:-}" ] || export UV_NO_INDEX=1
}

# The caller falls back to pip on failure.
with_uv() {
  local uv
  uv=$(find_uv) || return 1
  (
    cd "$ROOT"
    use_pip_index
    "$uv" pip install --python "$VENV/bin/python" -c constraints.txt -e "$1" 2>&1 | narrate
  )
}

# Options are environment variables, so that the nested pip for the build backend inherits them.
with_pip() {
  (
    cd "$ROOT"
    export PIP_RETRIES=${PIP_RETRIES:-2} PIP_USER=0 PIP_NO_INPUT=1 PIP_DISABLE_PIP_VERSION_CHECK=1
    "$VENV/bin/python" -c 'import pip' 2>/dev/null || "$VENV/bin/python" -m ensurepip >>"$log" 2>&1
    "$VENV/bin/python" -m pip install -c constraints.txt -e "$1" 2>&1 | narrate
  )
}

# Appends the installer's output to the log, and shows progress on a terminal.
narrate() {
  local line
  while IFS= read -r line; do
    printf '%s\n' "$line" >>"$log"
    if [ -t 2 ]; then
      case $line in
        *Collecting* | *Downloading* | *Installing* | *Resolved* | *Prepared*)
          printf '\r\033[K  %.70s' "${line#"${line%%[! ]*}"}" >&2
          ;;
      esac
    fi
  done
  [ ! -t 2 ] || printf '\r\033[K' >&2
}
