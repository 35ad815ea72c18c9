#!/usr/bin/env bash
# Plants the bugs in a copy of the source, builds it, and shows that each bug is found: those of bugs/gate.md and
# bugs/shelf.md by tests, all others by the simulator.
# On a cluster of real processes, the audit must find one of them too, and a loss of power
# another one. README.md says how the bugs are written.
#
# SEEDS=200 bounds the seeds for each bug. With names of bugs as arguments, only the simulator runs, and only for these.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
planted="$target/planted"
failed=0

python3 tests/planted/plant.py "$planted/source"
# Reuse the dependencies that the usual build has compiled, but put the programs into a folder of their own.
(cd "$planted/source" && CARGO_BUILD_BUILD_DIR="$target" CARGO_TARGET_DIR="$planted" \
  cargo build $(<.config/quick.flags) -p rebound -p rebound-agent -p rebound-sim-program -p rebound-trials --bins)
rebound="$planted/release/rebound"

echo "simulator: the seeds it takes to find each planted bug"
"$rebound" sim hunt --seeds "${SEEDS:-200}" "$@" || failed=1
[ $# -eq 0 ] || exit "$failed"

echo
echo "tests of rebound-service: bugs in who may do what"
bash tests/planted/gate.sh "$planted/source" "$target" || failed=1

echo
echo "simulation of visits: bugs in uploads, reports, facts and backups"
bash tests/planted/visits.sh "$planted/source" "$target" || failed=1

echo
echo "auditor: a worker's late results on a cluster with the bug no-fence-check"
REBOUND_PLANT=no-fence-check "$rebound" dev --recogniser grocery81 --burst 600 \
  --recognisers agent/recognisers --kill-leader 30 --kill-worker 40 -o json >"$planted/dev.json" 2>"$planted/dev.log" || true
python3 - "$planted/dev.json" <<'P' || failed=1
import json, sys
figures = json.load(open(sys.argv[1]))
if figures.get("recorded_twice", 0) < 1:
    sys.exit(f"  NOT FOUND: {figures}")
print(f"  found: recorded_twice {figures['recorded_twice']}; {figures['audit']['findings'][0]}")
P

echo
echo "loss of power on all disks at once: servers that acknowledge before they sync (bug ack-before-fsync)"
power() {
  REBOUND_PLANT=ack-before-fsync "$rebound" campaign power-cut --images 0 --all 3 \
    -o json >"$planted/power.json" 2>"$planted/power.log"
}
if power; then
  # Without root, or if a tool is missing, the campaign is skipped and says why.
  sed -n 's/.*"skipped": *"\([^"]*\)".*/  skipped: \1/p' "$planted/power.json" | grep . ||
    { echo "  NOT FOUND: nothing was lost"; failed=1; }
else
  # It is not enough that one disk lacks what its server had promised: acknowledged jobs must be gone.
  sed -n 's/^broken: \(.*acknowledged jobs are gone.*\)/  found: \1/p' "$planted/power.log" | head -1 | grep . ||
    { echo "  NOT FOUND: the campaign failed, but no acknowledged job is gone"; tail -3 "$planted/power.log"; failed=1; }
fi
exit "$failed"
