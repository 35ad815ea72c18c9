#!/usr/bin/env bash
# `make test`: runs the tests in Rust, and then those in Python. It lists the slowest tests, and those that were
# skipped. With `extra` it runs the tests of `make test-extra` instead.
#
#   tests/run.sh usual|extra "CARGO-FLAGS" [PYTEST-FLAGS…]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

read -ra cargo_flags <<<"$2"
pytest_flags=("${@:3}")
python="$(bash deploy/setup.sh python --web | tail -n 1)"
work="$(mktemp -d)"
status=0
trap 'rm -rf -- "$work"' EXIT

# part COMMAND…: runs a part of the tests, and notes its time and its failure.
part() {
  local began=$SECONDS
  "$@" | tee -a "$work/output" || { status=1; echo "  $*" >>"$work/failed"; }
  echo "  $((SECONDS - began)) $*" >>"$work/times"
}
# --tests leaves out the examples, which have no tests. `make lint` checks that they compile.
nextest() { bash tests/nextest.sh "${cargo_flags[@]}" --workspace --tests "$@"; }
pytest() { "$python" -m pytest "$@" "${pytest_flags[@]}"; }

times=target/nextest/default/junit.xml
rm -f "$times"
if [ "$1" = extra ]; then
  part nextest -E "group(extra-*)"
  part pytest tests/web -m extra -n 2 --dist loadfile
  part pytest tests/aws -m extra
else
  part nextest -E "not group(extra-*)" --test-threads "${NEXTEST_TEST_THREADS:-$(($(nproc) + 2))}"
  # Only these packages have examples in their documentation; tests/tidy checks that.
  part cargo test "${cargo_flags[@]}" -p rebound-client -p rebound-core --doc --quiet
  # These come afterwards: beside the simulations, a browser on two slow cores stands still for many seconds.
  part pytest tests/web -m "not extra" -n 3 --dist loadfile
  part pytest tests/aws -m "not extra and not world" -n 2 --dist loadfile
fi

if [ -f "$times" ]; then
  printf '\nThe slowest tests, in seconds (%s has all):\n' "$times"
  sed -nE 's/.*<testcase name="([^"]*)" classname="([^"]*)".* time="([0-9]+)[.0-9]*".*/  \3 \2 \1/p' "$times" | sort -rn | sed -n 1,20p
fi

printf '\nThe parts, in seconds:\n%s\n' "$(cat "$work/times")"
if skipped="$(grep '^SKIPPED ' "$work/output")"; then
  printf '\nThis machine lacks what these tests need. REBOUND_REQUIRE=all makes them fail.\n%s\n' "$skipped"
fi
if [ "$status" != 0 ]; then
  printf '\nThese parts FAILED:\n%s\n' "$(cat "$work/failed")"
  exit 1
fi
echo "No test failed, in $SECONDS s."
