#!/usr/bin/env bash
# Build a release's files from a tag or commit. Uncommitted changes are never included.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname -- "${BASH_SOURCE[0]}")/lib.sh"

usage() {
  cat <<'TEXT'
usage: ./scripts/release.sh TAG|COMMIT [DIRECTORY]

Writes the wheel, the source archive, constraints.txt, the Helm chart and SHA256SUMS to DIRECTORY,
which must be empty or absent (default: dist/VERSION in the checkout). Requires uv and helm.
TEXT
}

# read_version FILE KEY: prints the value of the exported file's first `KEY = "…"` or `KEY: …`.
read_version() {
  awk -v key="$2" -F '[ =:"]+' '$1 == key { print $2; exit }' "$source/$1"
}

# require_version FILE KEY
require_version() {
  local found
  found=$(read_version "$1" "$2")
  [ "$found" = "$version" ] ||
    fail "$2 in $1 is ${found:-missing}, but pyproject.toml has $version: commit the same version in both"
}

print_checksums() {
  if command -v sha256sum >/dev/null; then sha256sum -- "$@"; else shasum -a 256 -- "$@"; fi
}

case ${1:-} in
  -h | --help) usage && exit ;;
  "" | -*) usage >&2 && exit 2 ;;
esac
[ $# -le 2 ] || { usage >&2 && exit 2; }
revision=$1

# Git prints no full name for a name that is both a tag and a branch, so look for the tag first.
tag=${revision#refs/}
tag=${tag#tags/}
if git -C "$ROOT" show-ref --quiet --verify "refs/tags/$tag"; then revision=refs/tags/$tag; else tag=; fi
commit=$(git -C "$ROOT" rev-parse --quiet --verify "$revision^{commit}") ||
  fail "$1 is not a tag or commit of this repository: create or fetch it first"

work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
source=$work/source
mkdir "$source" "$work/files"
# The archives record file modes, which must not depend on the builder's settings.
umask 022
git -C "$ROOT" -c tar.umask=022 archive "$commit" | tar -xf - -C "$source"

version=$(read_version pyproject.toml version)
[ -z "$tag" ] || [ "$tag" = "v$version" ] ||
  fail "the tag $tag does not match the version $version in pyproject.toml: tag this commit as v$version, or commit the intended version"
require_version hexhub/__init__.py __version__
require_version k8s/chart/Chart.yaml version
require_version k8s/chart/Chart.yaml appVersion

output=${2:-$ROOT/dist/$version}
[ ! -e "$output" ] || { [ -d "$output" ] && [ -z "$(ls -A -- "$output")" ]; } ||
  fail "$output is not an empty directory: delete it, or name another"
uv=$(find_uv) || fail "uv is required: install it, or run ./scripts/test.sh first"
helm=$(command -v helm || command -v "${PROGRAMS_DIR:-$VENV/programs}/bin/helm") ||
  fail "helm is required: install it, or run ./scripts/test.sh --release first"

say "Building HexHub $version from $commit …"
use_pip_index
SOURCE_DATE_EPOCH=$(git -C "$ROOT" log -1 --no-show-signature --format=%ct "$commit")
export SOURCE_DATE_EPOCH
# uv builds the wheel from the source archive, which proves that the archive is complete.
"$uv" build --build-constraints "$source/constraints.txt" --out-dir "$work/files" "$source" \
  >"$work/log" 2>&1 || fail "the wheel cannot be built:"$'\n'"$(tail -n 20 "$work/log")"
"$helm" package "$source/k8s/chart" --destination "$work/files" >/dev/null
cp "$source/constraints.txt" "$work/files"
(cd "$work/files" && print_checksums *) >"$work/SHA256SUMS"

# Last, so that a failed build leaves nothing that could be published.
mkdir -p -- "$output"
mv -- "$work/files"/* "$work/SHA256SUMS" "$output"
cat -- "$output/SHA256SUMS"
say "The files are in $output"
