# Installs the external programs that the tests run. Sourced by test.sh, after lib.sh.
# A failed installation does not stop the run: the affected tests skip, or fail when CI=true.
# shellcheck shell=bash

# PROGRAM or PROGRAM:PACKAGE
APT_PROGRAMS=(rebar3 chromium nginx haproxy caddy faketime curl git jq npm groff:groff-base systemd-analyze:systemd)
CONDA_PROGRAMS=(gleam minio:minio-server helm:kubernetes-helm kubectl:kubernetes-client actionlint)
PROGRAMS_DIR=${PROGRAMS_DIR:-$VENV/programs}

install_test_programs() {
  export PATH="$PATH:$PROGRAMS_DIR/bin"
  install_apt_programs
  install_conda_programs
  install_mix
}

# find_missing PROGRAM[:PACKAGE]...: fills the caller's `missing` and `packages`; fails if none is.
find_missing() {
  local each
  for each in "$@"; do
    command -v "${each%%:*}" >/dev/null && continue
    missing+=("${each%%:*}") packages+=("${each##*:}")
  done
  [ ${#missing[@]} != 0 ]
}

install_apt_programs() {
  local missing=() packages=()
  find_missing "${APT_PROGRAMS[@]}" || return 0
  local needed="some tests need ${missing[*]}"
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    say "$needed (Debian, Ubuntu: apt install ${packages[*]})"
    return
  fi
  say "Installing ${packages[*]} …"
  local apt=(env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=120 -qq -y)
  local install=("${apt[@]}" install --no-install-recommends "${packages[@]}")
  if ! "${install[@]}" >/dev/null 2>&1; then
    { "${apt[@]}" update && "${install[@]}"; } >/dev/null 2>&1 ||
      say "${packages[*]} could not be installed; $needed"
  fi
}

# conda_install ENVIRONMENT PACKAGE...
conda_install() {
  local prefix="$PROGRAMS_DIR/$1" verb=create log="$PROGRAMS_DIR/install.log"
  shift
  if ! command -v micromamba >/dev/null; then
    say "some tests need $* (installed automatically when micromamba is on PATH)"
    return 1
  fi
  say "Installing $* …"
  mkdir -p "$PROGRAMS_DIR/bin"
  [ ! -d "$prefix/conda-meta" ] || verb=install
  micromamba "$verb" -yqp "$prefix" -c conda-forge "$@" >>"$log" 2>&1 && return
  say "$* could not be installed; details in $log"
  return 1
}

install_conda_programs() {
  local missing=() packages=() each
  find_missing "${CONDA_PROGRAMS[@]}" && conda_install tools "${packages[@]}" || return 0
  for each in "${missing[@]}"; do
    ln -sf "../tools/bin/$each" "$PROGRAMS_DIR/bin/$each"
  done
}

# Uses the developer's mix if it has Hex, and otherwise a private Elixir with Debian 13's Hex.
install_mix() {
  (cd / && HEX_OFFLINE=1 mix hex.info) </dev/null >/dev/null 2>&1 && return
  local home="$PROGRAMS_DIR/mix" each
  if [ ! -d "$home/archives" ]; then
    conda_install elixir elixir erlang=27 || return 0 # Debian compiles Hex with OTP 27
    # Wrappers, because this Erlang must not replace the one that the system's rebar3 runs on.
    mkdir -p "$home/bin"
    for each in mix elixir; do
      # shellcheck disable=SC2016
      printf '#!/usr/bin/env bash\nPATH=%q:$PATH exec %s "$@"\n' "$PROGRAMS_DIR/elixir/bin" "$each" >"$home/bin/$each"
      chmod +x "$home/bin/$each"
    done
    if ! unpack_debian_hex "$home" >>"$PROGRAMS_DIR/install.log" 2>&1; then
      say "Hex could not be installed (details in $PROGRAMS_DIR/install.log); install Elixir and run: mix local.hex"
      return
    fi
  fi
  export PATH="$home/bin:$PATH" MIX_HOME="$home"
}

# unpack_debian_hex MIX_HOME: apt runs on private lists, so the system's configuration is untouched.
unpack_debian_hex() (
  work=$(mktemp -d) && trap 'rm -rf "$work"' EXIT && cd "$work" || exit
  # The first source with a plain release name is this machine's Debian mirror.
  # shellcheck disable=SC2016
  mirror=$(apt-get indextargets --no-release-info --format '$(RELEASE) $(REPO_URI)' |
    awk '$1 ~ /^(bullseye|bookworm|trixie|forky|sid|stable|testing)$/ && !seen++ { print $2 }')
  [ -n "$mirror" ] || fail "apt has no Debian source"
  mkdir -p lists/partial cache none
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >sources.list
  apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o "Dir::Etc::SourceParts=$work/none"
    -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o Acquire::Languages=none
    -o Acquire::Retries=3)
  "${apt[@]}" update && "${apt[@]}" download erlang-hex && dpkg-deb -x erlang-hex_*.deb root || exit
  app=$(find root -name hex.app) && [ -f "$app" ] || exit
  version=$(dpkg-deb -f erlang-hex_*.deb Version)
  name="hex-${version%%[!0-9.]*}"
  mkdir -p "archives/$name" && mv "${app%/ebin/hex.app}" "archives/$name/$name" && mv archives "$1/"
)
