#!/usr/bin/env bash
# Fetch from hex.pm through a temporary hub, with the newest Hex and rebar3. See --help.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname -- "${BASH_SOURCE[0]}")/lib.sh"

ensure_installed ""
PYTHONPATH=$ROOT exec "$VENV/bin/python" -P -m scripts.check_upstream "$@"
