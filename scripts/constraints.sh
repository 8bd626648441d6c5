#!/usr/bin/env bash
# Update constraints.txt from pyproject.toml: ./scripts/constraints.sh [--upgrade | --upgrade-package NAME]
# Without an option, a pinned version changes only if pyproject.toml no longer allows it.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname -- "${BASH_SOURCE[0]}")/lib.sh"
cd -- "$ROOT"

uv=$(find_uv) || fail "uv is required: install it, or run ./scripts/test.sh first"
use_pip_index
resolved=$(mktemp)
trap 'rm -f "$resolved"' EXIT
cp constraints.txt "$resolved" # uv prefers the versions in its output file
"$uv" pip compile pyproject.toml --quiet --all-extras --universal --python-version 3.11 \
  --fork-strategy fewest --no-header --no-annotate --output-file "$resolved" "$@"
# A constraint installs nothing, so only a package with several versions needs its markers.
forked=$(cut -d= -f1 "$resolved" | uniq -d)
for name in $forked; do
  grep -q "\"${name}[<>=].*python_full_version" pyproject.toml ||
    fail "no single version was chosen for $name: pin the oldest Python's version in constraints.txt, and run this again without --upgrade"
done
awk -F== 'NR == FNR { versions[$1]++; next } versions[$1] == 1 { sub(/ *;.*/, "") } 1' \
  "$resolved" "$resolved" >constraints.txt
