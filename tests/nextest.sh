#!/usr/bin/env bash
# Runs `cargo nextest run` with these arguments, and counts a test that lacked its tool or data as skipped.
#
# A Rust test cannot skip itself once it runs: it returns early, and nextest calls that a pass. So rebound-needs notes
# such tests in a file, and this script corrects nextest's summary by it.
set -euo pipefail
REBOUND_SKIPPED="$(mktemp)"
export REBOUND_SKIPPED
trap 'rm -f -- "$REBOUND_SKIPPED"' EXIT

cargo nextest run --color never --status-level pass "$@" 2>&1 | {
  passed=0 skipped=0
  while IFS= read -r line; do
    if [[ $line =~ ^\ +(PASS|LEAK)\ \[ ]]; then
      if [ -s "$REBOUND_SKIPPED" ] && [[ $(<"$REBOUND_SKIPPED")$'\n' = *$'\t'"${line##* }"$'\n'* ]]; then
        skipped=$((skipped + 1))
      elif ((++passed % 200 == 0)); then
        echo "$passed tests have passed"
      fi
    elif [[ $line =~ ^(\ +Summary.*run:\ )([0-9]+)(\ passed.*,\ )([0-9]+)\ skipped$ ]]; then
      # What nextest calls skipped are the tests that belong to other targets.
      parts=("${BASH_REMATCH[@]}")
      echo "${parts[1]}$((parts[2] - skipped))${parts[3]}$skipped skipped; ${parts[4]} not chosen"
    else
      printf '%s\n' "$line"
    fi
  done
  LC_ALL=C sort -u "$REBOUND_SKIPPED" | awk -F '\t' '{ print "SKIPPED " $2 ": " $1 }'
}
