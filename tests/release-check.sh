#!/usr/bin/env bash
# `make release-check`: runs the checks that are too long for .ci/run, and lists each with its result and time.
#
#   tests/release-check.sh [PART|TARGET…]
#
# It goes on after a failure. A target that has passed on the same sources does not run again, so the same command
# resumes a run that was stopped. A target that had to skip something runs again.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
built="$(realpath -m "${CARGO_TARGET_DIR:-target}")"

# Each line has a part, a target of the Makefile, and the variables of its short form.
readonly CHECKS="\
package test-package
package test-arm
package deny
simulations fuzz SEEDS=100
simulations fuzz-liveness SEEDS=100
simulations fuzz-visits SEEDS=20
simulations fuzz-backups SEEDS=20
simulations weeks
planted planted
aws test-aws
aws test-boot
aws queue
processes test-extra
processes test-long
processes test-large
processes upgrade
browsers test-browsers
browsers fuzz-phones SEEDS=4
campaigns kill-leader KILLS=10
campaigns kill-any KILLS=10
campaigns power-cut IMAGES=4 IMAGES_ALL=2
campaigns partitions SECONDS_EACH=10
campaigns pauses CAMPAIGN_FLAGS='--pauses 4 --agent-pauses 1'
campaigns disk-full CAMPAIGN_FLAGS='--times 2'
campaigns clock CAMPAIGN_FLAGS='--seconds 10'
campaigns overload OVERLOAD_SECONDS=30
campaigns soak MINUTES=3"

names="$(cut -d ' ' -f 1,2 <<<"$CHECKS" | tr ' ' '\n' | sort -u)"
for name in "$@"; do
  grep -qxF -- "$name" <<<"$names" || { echo "release-check: '$name' is none of: ${names//$'\n'/ }" >&2; exit 2; }
done

git() { command git -c safe.directory='*' "$@"; }
sources="$({ git rev-parse 'HEAD^{tree}'; git diff --binary HEAD; git ls-files -zo --exclude-standard | xargs -0r sha256sum; } | sha256sum)"
results="$built/release-check/${sources:0:12}"
mkdir -p "$results"

chosen=()
while read -r part target variables; do
  [[ $# = 0 || " $* " = *" $part "* || " $* " = *" $target "* ]] || continue
  chosen+=("$results/$target")
  if grep -qsw passed "$results/$target"; then continue; fi
  echo "== make $target $variables"
  began=$SECONDS result=passed
  # xargs splits the variables, and respects their quotes.
  if ! xargs make "$target" <<<"$variables" 2>&1 | tee "$results/$target.log"; then
    result=FAILED
  elif grep -qE '^SKIPPED | skipped: ' "$results/$target.log"; then
    result="skipped some or all"
  fi
  printf '%-14s %5d s  %s\n' "$target" $((SECONDS - began)) "$result" >"$results/$target"
done <<<"$CHECKS"

printf '\nThe logs are in %s.\n' "$results"
cat "${chosen[@]}"
! grep -qw FAILED "${chosen[@]}"
