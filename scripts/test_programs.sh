# Installs the external programs that the tests run. Sourced by test.sh, after lib.sh.
# A failed installation does not stop the run: the affected tests skip, or fail when CI=true.
# shellcheck shell=bash

# PROGRAM or PROGRAM:PACKAGE
APT_PROGRAMS=(git)
APT_GATE_PROGRAMS=(rebar3 haproxy caddy curl jq npm openssl ip:iproute2 chromium-headless-shell)
APT_RELEASE_PROGRAMS=(
  nginx "${APT_GATE_PROGRAMS[@]}" zsh faketime groff:groff-base
  systemd-analyze:systemd buildah mmdebstrap mkfs.ext4:e2fsprogs
)
CONDA_GATE_PROGRAMS=(gleam minio:minio-server)
CONDA_RELEASE_PROGRAMS=(
  "${CONDA_GATE_PROGRAMS[@]}" helm:kubernetes-helm kubectl:kubernetes-client actionlint
  kube-apiserver:kubernetes-server kube-controller-manager:kubernetes-server etcd prometheus traefik
)
HAPROXY_LIBRARIES=(
  libc6 libcrypt1 libgcc-s1 libjemalloc2 liblua5.4-0 libopentracing-c-wrapper0t64 libopentracing1
  libpcre2-8-0 libssl3t64 libstdc++6 libzstd1 zlib1g
)
EX_DOC_PACKAGES=(elixir-{ex-doc,earmark-parser,makeup,makeup-c,makeup-elixir,makeup-erlang,nimble-parsec})
NEWEST_PYTHON=3.15
PROGRAMS_DIR=${PROGRAMS_DIR:-$VENV/programs}
export PATH="$PATH:$PROGRAMS_DIR/bin"
export OLDEST_MIX_HOME="$PROGRAMS_DIR/mix" CURRENT_MIX_HOME="$PROGRAMS_DIR/mix-current"
export CURRENT_REBAR3_HOME="$PROGRAMS_DIR/rebar3-current" EX_DOC_HOME="$PROGRAMS_DIR/ex-doc"

# install_test_environment [true]: with `true`, it may install Debian's venv module.
install_test_environment() {
  if [ -n "${1:-}" ] && [ ! -x "$VENV/bin/python" ] && prefers_system_python; then
    has_venv_module "$SYSTEM_PYTHON" || install_apt_programs ensurepip:python3-venv
  fi
  ensure_installed dev
}

is_python_version() {
  [ "$("$1" -c 'import sys; print("%d.%d" % sys.version_info[:2])' 2>/dev/null)" = "$2" ]
}

# select_python VERSION: points VENV at an environment with that Python, or fails.
select_python() {
  ! is_python_version "$VENV/bin/python" "$1" || return 0
  local uv python="$PROGRAMS_DIR/python-$1/bin/python"
  if is_python_version "python$1" "$1"; then
    python=python$1
  elif [ ! -x "$python" ]; then
    conda_install "python-$1" "python=$1" ||
      fail "Python $1 was not found. Put python$1 or micromamba on PATH."
  fi
  uv=$(find_uv) || uv=
  VENV="$VENV/python-$1"
  PATH="$PATH${uv:+:${uv%/*}}" PYTHON=$python ensure_installed dev
  is_python_version "$VENV/bin/python" "$1" ||
    fail "$VENV does not have Python $1. Delete that directory, and try again."
}

# install_test_programs default|gate|release
install_test_programs() {
  install_apt_programs "${APT_PROGRAMS[@]}"
  install_hex_clients "$1"
  if [ "$1" = gate ]; then
    install_apt_programs "${APT_GATE_PROGRAMS[@]}"
    install_conda_programs tools "${CONDA_GATE_PROGRAMS[@]}"
  fi
  [ "$1" = release ] || return 0
  install_apt_programs "${APT_RELEASE_PROGRAMS[@]}"
  # The production page installs this package, which python3.N-venv alone does not satisfy.
  dpkg -s python3-venv >/dev/null 2>&1 || install_apt_programs ensurepip:python3-venv
  install_conda_programs tools "${CONDA_RELEASE_PROGRAMS[@]}"
  install_newest python "python-$NEWEST_PYTHON" "python=$NEWEST_PYTHON" bin
  install_newest nginx nginx nginx sbin # Debian 12's cannot resolve names again
  install_newest caddy caddy caddy bin
  [ -x "$PROGRAMS_DIR/bin/newest-haproxy" ] ||
    unpack_debian extract_haproxy "$PROGRAMS_DIR/haproxy" forky haproxy "${HAPROXY_LIBRARIES[@]}" || true
}

# find_missing PROGRAM[:PACKAGE]...: fills the caller's `missing` and `packages`; fails if none is.
find_missing() {
  local each
  for each in "$@"; do
    command -v "${each%%:*}" >/dev/null && continue
    missing+=("${each%%:*}")
    [[ " ${packages[*]:-} " == *" ${each##*:} "* ]] || packages+=("${each##*:}")
  done
  [ ${#missing[@]} != 0 ]
}

# install_apt_programs PROGRAM[:PACKAGE]...
install_apt_programs() {
  local missing=() packages=()
  find_missing "$@" || return 0
  local needed="some tests need ${missing[*]}"
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    say "$needed (Debian, Ubuntu: apt install ${packages[*]})"
    return
  fi
  say "Installing ${packages[*]} …"
  without_services apt_install "${packages[@]}" >/dev/null 2>&1 ||
    say "${packages[*]} could not be installed; $needed"
}

apt_install() {
  local apt=(env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=120 -qq -y)
  local install=("${apt[@]}" install --no-install-recommends "$@")
  "${install[@]}" || { "${apt[@]}" update && "${install[@]}"; }
}

# without_services COMMAND...: Debian starts and enables the services of a new package, such as
# nginx or Erlang's epmd. This prevents the start, and disables them. Other services are not changed.
without_services() (
  policy=${DPKG_ROOT:-}/usr/sbin/policy-rc.d temporary=
  before=$(enabled_services)
  trap 'disable_new_services "$before"; [ -z "$temporary" ] || rm -f "$policy"' EXIT
  if [ ! -e "$policy" ] && [ ! -L "$policy" ]; then
    temporary=true
    # The policy applies only to this installation, so it is harmless if a crash leaves it behind.
    # shellcheck disable=SC2016
    printf '#!/bin/sh\n[ -z "$HEXHUB_INSTALLING" ] || exit 101\n' >"$policy"
    chmod +x "$policy"
  fi
  HEXHUB_INSTALLING=1 "$@"
)

# Prints the links with which systemd and System V init start a service at boot.
enabled_services() {
  local link
  for link in "${DPKG_ROOT:-}"/etc/{systemd/system/*.wants/*,rc2.d/S*}; do
    [ ! -L "$link" ] || printf '%s\n' "$link"
  done
}

# disable_new_services LINKS: also stops them, because the machine's own policy may allow the start.
disable_new_services() {
  local link name
  for link in $(enabled_services | grep -vxF -- "$1"); do
    name=${link##*/}
    if [[ $link == */rc2.d/* ]]; then
      invoke-rc.d "${name#S??}" stop || true
      update-rc.d "${name#S??}" disable || true
    else
      systemctl stop "$name" || true
      rm -f "$link"
    fi
  done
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

# install_conda_programs ENVIRONMENT PROGRAM[:PACKAGE]...
install_conda_programs() {
  local environment=$1 missing=() packages=() each
  find_missing "${@:2}" && conda_install "$environment" "${packages[@]}" || return 0
  for each in "${missing[@]}"; do
    ln -sf "../$environment/bin/$each" "$PROGRAMS_DIR/bin/$each"
  done
}

# install_newest PROGRAM ENVIRONMENT PACKAGE DIRECTORY: links it as `newest-PROGRAM`, so that it does
# not hide the system's. `python3.N` could also be a version manager's shim that runs nothing.
install_newest() {
  [ -x "$PROGRAMS_DIR/$2/$4/$1" ] || conda_install "$2" "$3" || return 0
  ln -sf "../$2/$4/$1" "$PROGRAMS_DIR/bin/newest-$1"
}

# install_hex_clients default|gate|release: private copies of Debian 13's Hex (2.0.6) and, beyond
# the default tier, of Debian testing's Hex, rebar3 and ExDoc.
install_hex_clients() {
  mkdir -p "$PROGRAMS_DIR"
  {
    ! command -v flock >/dev/null || flock 9 # several checkouts may share PROGRAMS_DIR
    [ -d "$OLDEST_MIX_HOME/archives" ] || install_oldest_hex "$OLDEST_MIX_HOME" || true
    [ "$1" = default ] || [ -d "$CURRENT_MIX_HOME/archives" ] ||
      install_current_hex "$CURRENT_MIX_HOME" || true
    [ "$1" = default ] || [ -x "$CURRENT_REBAR3_HOME/bin/rebar3" ] ||
      install_current_rebar3 "$CURRENT_REBAR3_HOME" || true
    [ "$1" = default ] || [ -d "$EX_DOC_HOME/lib" ] ||
      unpack_debian extract_ex_doc "$EX_DOC_HOME" forky "${EX_DOC_PACKAGES[@]}" || true
  } 9>"$PROGRAMS_DIR/mix.lock"
}

# Unless TEST_CLIENTS is `current`, tests use the developer's mix if it has Hex, or the oldest one.
select_mix() {
  local each found=()
  use_given_clients
  if [ "${TEST_CLIENTS:-}" = current ]; then
    export PATH="$CURRENT_MIX_HOME/bin:$PATH" MIX_HOME="$CURRENT_MIX_HOME"
  elif [ -d "$OLDEST_MIX_HOME/archives" ] && ! (cd / && HEX_OFFLINE=1 mix hex.info) </dev/null >/dev/null 2>&1; then
    export PATH="$OLDEST_MIX_HOME/bin:$PATH" MIX_HOME="$OLDEST_MIX_HOME"
  fi
  for each in "$OLDEST_MIX_HOME"/archives/hex-* "$CURRENT_MIX_HOME"/archives/hex-*; do
    [ ! -d "$each" ] || found+=("${each##*/hex-}")
  done
  [ ${#found[@]} = 0 ] || say "Hex clients: ${found[*]}" # Debian testing's version changes
}

# TEST_HEX_ARCHIVES and TEST_REBAR3 replace the current clients, but use their Elixir and Erlang.
use_given_clients() {
  local erlang="$PROGRAMS_DIR/erlang-current/bin" home
  if [ -n "${TEST_HEX_ARCHIVES:-}" ]; then
    compgen -G "$TEST_HEX_ARCHIVES/hex-*" >/dev/null || fail "TEST_HEX_ARCHIVES has no Hex archive."
    home=$(link_given "$TEST_HEX_ARCHIVES" archives)
    ln -sfn "$CURRENT_MIX_HOME/elixir" "$CURRENT_MIX_HOME/bin" "$home"
    CURRENT_MIX_HOME=$home
  fi
  if [ -n "${TEST_REBAR3:-}" ]; then
    [ -x "$TEST_REBAR3" ] || fail "TEST_REBAR3 is not an executable file."
    CURRENT_REBAR3_HOME=$(link_given "$TEST_REBAR3" escript/rebar3)
    write_wrappers "$CURRENT_REBAR3_HOME" "$CURRENT_REBAR3_HOME/escript:$erlang" rebar3
  fi
}

# link_given PATH NAME: prints a directory in which NAME links to PATH. Each path has its own,
# because several checkouts may share PROGRAMS_DIR.
link_given() {
  local target home
  target=$(realpath -- "$1")
  home="$PROGRAMS_DIR/given-$(cksum <<<"$target" | cut -d' ' -f1)"
  mkdir -p "$(dirname "$home/$2")"
  [ -L "$home/$2" ] || ln -s "$target" "$home/$2"
  printf '%s\n' "$home"
}

install_oldest_hex() {
  conda_install elixir elixir erlang=27 || return # Debian 13 compiles Hex with OTP 27
  write_wrappers "$1" "$PROGRAMS_DIR/elixir/bin" mix elixir
  unpack_debian extract_hex "$1" trixie erlang-hex && mv "$1/unpacked-archives" "$1/archives"
}

# Hex fails on an Elixir or OTP release older than the one that compiled it.
install_current_hex() {
  if ! command -v micromamba >/dev/null; then
    say "some tests need a current Hex (installed automatically when micromamba is on PATH)"
    return 1
  fi
  unpack_debian extract_hex "$1" forky erlang-hex elixir || return
  conda_install erlang-current "erlang=$(<"$1/otp-release")" || return
  write_wrappers "$1" "$1/elixir/bin:$PROGRAMS_DIR/erlang-current/bin" mix elixir
  mv "$1/unpacked-archives" "$1/archives" # last, because it marks a complete installation
}

# Debian testing compiles rebar3 and Hex with the same OTP release.
install_current_rebar3() {
  [ -d "$PROGRAMS_DIR/erlang-current" ] && unpack_debian extract_rebar3 "$1" forky rebar3 || return
  write_wrappers "$1" "$1/escript:$PROGRAMS_DIR/erlang-current/bin" rebar3
}

# write_wrappers HOME PATH PROGRAM...: this Erlang must not replace the one that the system's rebar3
# runs on.
write_wrappers() {
  local each
  mkdir -p "$1/bin"
  for each in "${@:3}"; do
    # shellcheck disable=SC2016
    printf '#!/usr/bin/env bash\nPATH=%q:$PATH exec %s "$@"\n' "$2" "$each" >"$1/bin/$each"
    chmod +x "$1/bin/$each"
  done
}

# unpack_debian EXTRACTOR HOME SUITE PACKAGE...
unpack_debian() {
  local log="$PROGRAMS_DIR/install.log"
  mkdir -p "$2"
  download_and_unpack "$@" >>"$log" 2>&1 && return
  say "${*:4} from Debian $3 could not be installed; details in $log"
  return 1
}

# apt runs on private lists, so the system's configuration is untouched.
download_and_unpack() (
  extract=$1 home=$2 suite=$3
  shift 3
  work=$(mktemp -d) && trap 'rm -rf "$work"' EXIT && cd "$work" || exit
  # The first source with a plain release name is this machine's Debian mirror.
  # shellcheck disable=SC2016
  mirror=$(apt-get indextargets --no-release-info --format '$(RELEASE) $(REPO_URI)' |
    awk '$1 ~ /^(bullseye|bookworm|trixie|forky|sid|stable|testing)$/ && !seen++ { print $2 }')
  [ -n "$mirror" ] || fail "apt has no Debian source"
  mkdir -p lists/partial cache none
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >sources.list
  apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o "Dir::Etc::SourceParts=$work/none"
    -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o Acquire::Languages=none
    -o Acquire::Retries=3)
  "${apt[@]}" update && "${apt[@]}" download "$@" || exit
  for each in *.deb; do dpkg-deb -x "$each" root || exit; done
  "$extract" "$@"
)

# The extractors run in the subshell of download_and_unpack, and use its variables.
extract_rebar3() {
  mkdir -p "$home/escript" && mv root/usr/bin/rebar3 "$home/escript/rebar3"
}

extract_ex_doc() {
  mv root/usr/lib/elixir/lib "$home/lib"
}

# conda-forge has no HAProxy. Debian testing's needs a newer C library, and therefore its own loader.
extract_haproxy() {
  rm -rf "${home:?}/usr" && mv root/usr "$home/usr" || exit
  loader=$(find "$home/usr/lib" -type f -name 'ld-linux*')
  haproxy=("$loader" --library-path "${loader%/*}" "$home/usr/sbin/haproxy")
  "${haproxy[@]}" -v && mkdir -p "$PROGRAMS_DIR/bin" || exit
  printf '#!/usr/bin/env bash\nexec %s"$@"\n' "$(printf '%q ' "${haproxy[@]}")" >wrapper
  install wrapper "$PROGRAMS_DIR/bin/newest-haproxy"
}

extract_hex() {
  app=$(find root -name hex.app) && [ -f "$app" ] || exit
  version=$(dpkg-deb -f erlang-hex_*.deb Version)
  name="hex-${version%%[!0-9.]*}"
  rm -rf "$home/unpacked-archives" "$home/elixir"
  mkdir -p "$home/unpacked-archives/$name" && mv "${app%/ebin/hex.app}" "$home/unpacked-archives/$name/$name" || exit
  [[ " $* " == *" elixir "* ]] || exit 0
  otp=$(apt-cache "${apt[@]:2}" show erlang-base | sed -n 's/^Version: [0-9]*:\([0-9]*\).*/\1/p' | sort -n | tail -1)
  [ -n "$otp" ] && echo "$otp" >"$home/otp-release" && mv root/usr/lib/elixir "$home/elixir"
}
