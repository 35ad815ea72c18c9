#!/usr/bin/env bash
# Shows that the tests of rebound-service find each bug of bugs/gate.md. hunt.sh runs it.
#
#   tests/planted/gate.sh SOURCE-WITH-THE-BUGS TARGET-FOLDER
set -euo pipefail
bugs="$(dirname "${BASH_SOURCE[0]}")/bugs/gate.md"
failed=0

tests="$(cd "$1" && CARGO_BUILD_BUILD_DIR="$2" CARGO_TARGET_DIR="$2/planted" \
  cargo test $(<.config/quick.flags) -p rebound-service --lib --no-run --message-format json |
  sed -n 's/.*"executable":"\([^"]*\)".*/\1/p' | tail -1)"
"$tests" -q routes context users >/dev/null || { echo "  the tests fail even without a bug"; exit 1; }
for bug in $(sed -n 's/^## //p' "$bugs"); do
  if found="$(REBOUND_PLANT="$bug" "$tests" -q routes context users 2>&1)"; then
    echo "  NOT FOUND: $bug"
    failed=1
  else
    echo "  found: $bug, by $(sed -n "s/^thread '\([^']*\)'.*/\1/p" <<<"$found" | head -1)"
  fi
done
exit "$failed"
