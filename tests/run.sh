#!/usr/bin/env bash
# Runs the tests that cargo's options select. Then lists the slowest ones, and those that were skipped.
#
#   tests/run.sh --release --locked --workspace
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit

REBOUND_SKIPPED="$(mktemp)"
export REBOUND_SKIPPED
trap 'rm -f -- "$REBOUND_SKIPPED"' EXIT
status=0

# --tests leaves out the examples, which have no tests. `make lint` checks that they compile.
if cargo nextest --version >/dev/null 2>&1; then
  times=target/nextest/default/junit.xml
  rm -f "$times"
  cargo nextest run "$@" --tests --test-threads "${NEXTEST_TEST_THREADS:-$(($(nproc) + 1))}" || status=$?
  if [ -f "$times" ]; then
    printf '\nThe slowest tests, in seconds (%s has all):\n' "$times"
    sed -nE 's/.*<testcase name="([^"]*)" classname="([^"]*)".* time="([0-9]+)[.0-9]*".*/  \3 \2 \1/p' "$times" | sort -rn | sed -n 1,20p
  fi
else
  cargo test "$@" --tests --no-fail-fast || status=$?
fi
cargo test "$@" --doc --quiet || status=$?

if [ -s "$REBOUND_SKIPPED" ]; then
  printf '\nThese tests count as passed, but skipped some or all of their checks. REBOUND_REQUIRE=all makes them fail.\n'
  LC_ALL=C sort -u "$REBOUND_SKIPPED" | awk -F '\t' '$1 != reason { reason = $1; print "  " reason } { print "      " $2 }'
elif [ "$status" = 0 ]; then
  printf '\nNo test was skipped for lack of data, rights or programs.\n'
fi
exit "$status"
