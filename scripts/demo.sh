#!/usr/bin/env bash
# Show a cluster that survives an upstream outage and a node failure. See --help.
set -euo pipefail
# shellcheck source=scripts/lib.sh
. "$(dirname -- "${BASH_SOURCE[0]}")/lib.sh"

ensure_installed ""
PYTHONPATH=$ROOT exec "$VENV/bin/python" -P -m scripts.demo "$@"
