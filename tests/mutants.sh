#!/usr/bin/env bash
# Changes rebound-core a little, one change at a time, and checks whether its own tests or the simulator's tests fail.
# Reports the changes that no test noticed: either a test is missing, or the change makes no difference.
#
#   SAMPLE=300       try at least this many changes, spread over the whole core; SEED=1 chooses which
#   PARTS=4 PART=2   try only the second of four parts of this sample, since a whole sample takes hours
#   DIFF=main        try no sample, but all changes to lines that differ from this revision
#   OUT=DIR          the folder for the report; target/mutants by default
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
sample="${SAMPLE:-300}" seed="${SEED:-1}"
target="${CARGO_TARGET_DIR:-target}"
out="${OUT:-$target/mutants}"
mkdir -p "$out"
cargo mutants --version >/dev/null 2>&1 || cargo install cargo-mutants --locked --target-dir "$target/mutants-install"

# Build in a separate target directory, so that the usual binaries stay as they are.
CARGO_TARGET_DIR="$(realpath "$out")/target"
# Compiling takes most of the time. So compile without debug information and with little optimisation, although the
# tests then run a little slower.
export CARGO_TARGET_DIR CARGO_PROFILE_RELEASE_DEBUG=false CARGO_PROFILE_RELEASE_OPT_LEVEL=1
# Try fewer random cases for each property than usual. The simulator may still notice what they miss.
export PROPTEST_CASES="${PROPTEST_CASES:-500}"
which=(--package rebound-core)
if [ -n "${DIFF:-}" ]; then
  git diff "$DIFF" -- scheduler/core/src >"$out/changes.diff"
  which+=(--in-diff "$out/changes.diff")
else
  all="$(cargo mutants --list "${which[@]}" | wc -l)"
  parts=$((all / sample > 0 ? all / sample : 1))
  # cargo-mutants assigns the changes to shards in turn. So one of `parts` shards is a sample that is spread over the
  # whole core, and the seed chooses which. To run only a part of this sample, split it into `pieces` smaller shards,
  # and take the one with the number `piece`.
  pieces="${PARTS:-1}" piece="${PART:-1}"
  which+=(--shard "$((seed % parts + parts * (piece - 1)))/$((parts * pieces))" --sharding round-robin)
fi

report() {
  python3 tests/support/mutants.py "$out/core/mutants.out" "$out/world/mutants.out" | tee "$out/report.txt"
}
trap report EXIT
rm -rf "$out/core" "$out/world"

# hunt TESTS SECONDS OPTIONS…: makes the changes that the cargo-mutants options select, and runs the tests of the
# package rebound-TESTS on each, for at most SECONDS. If that is empty, they get twice as long as on the unchanged source,
# so that slow cores do not count as a find. The report goes to $out/TESTS.
hunt() {
  local tests="$1" limit=(--timeout-multiplier 2)
  [ -z "$2" ] || limit=(--timeout "$2")
  shift 2
  mkdir -p "$out/$tests"
  nice -n 19 cargo mutants "$@" --test-package "rebound-$tests" --jobs 1 \
    $(printf -- '--cargo-arg=%s ' $(<.config/quick.flags)) --cargo-test-arg=--tests \
    "${limit[@]}" --output "$out/$tests" --colors never || [ $? -le 3 ]
}
# The core's own tests are quick and notice most changes. The simulator then tries only those that they missed. To
# select these, all other changes are listed as caught, and `--iterate` skips them. A name pattern would not work:
# cargo-mutants includes changes of struct fields whatever the pattern is.
hunt core "${CORE_TIMEOUT:-}" "${which[@]}"
missed="$out/core/mutants.out/missed.txt"
if [ -s "$missed" ]; then
  mkdir -p "$out/world/mutants.out"
  cargo mutants --list --package rebound-core | grep -vxFf "$missed" >"$out/world/mutants.out/caught.txt"
  # The unchanged source must pass the simulator's tests too, and shows how long they take. By itself, cargo-mutants
  # would run only the core's tests there.
  hunt world "${TIMEOUT:-}" --package rebound-core --iterate --cargo-arg=--package=rebound-world
fi
