#!/usr/bin/env bash
# Shows that tests/visits finds each bug of bugs/shelf.md, or each of those that are named. hunt.sh runs it.
#
#   tests/planted/visits.sh SOURCE-WITH-THE-BUGS TARGET-FOLDER [BUG…]
set -euo pipefail
bugs="${*:3}"
bugs="${bugs:-$(sed -n 's/^## //p' "$(dirname "${BASH_SOURCE[0]}")/bugs/shelf.md")}"
failed=0

tests="$(cd "$1" && CARGO_BUILD_BUILD_DIR="$2" CARGO_TARGET_DIR="$2/planted" \
  cargo test $(<.config/quick.flags) -p rebound-visits --lib --no-run --message-format json-render-diagnostics |
  sed -n 's/.*"executable":"\([^"]*\)".*/\1/p' | tail -1)"
# passes BUG SEED
passes() { REBOUND_PLANT="$1" FIRST="$2" SEEDS=1 "$tests" visits_come_through 2>&1; }
"$tests" refusals:: stories:: >/dev/null || { echo "  the tests fail even without a bug"; exit 1; }
for bug in $bugs; do
  if ! REBOUND_PLANT="$bug" "$tests" refusals:: stories:: >/dev/null 2>&1; then
    echo "  found: $bug, by a story or a single refusal"
    continue
  fi
  for seed in $(seq "${SEEDS:-200}"); do
    if ! said="$(passes "$bug" "$seed")"; then
      passes "" "$seed" >/dev/null || { echo "  seed $seed fails even without a bug"; exit 1; }
      echo "  found: $bug, by seed $seed: $(grep -m1 -A1 'panicked at' <<<"$said" | tail -1 | cut -c1-100)"
      continue 2
    fi
  done
  echo "  NOT FOUND: $bug"
  failed=1
done
exit "$failed"
