#!/usr/bin/env bash
# Builds this version and the next one (feature `next`). Then upgrades a cluster of real processes under load, rolls it
# back, upgrades it again and finalizes the upgrade. See docs/reference/CAMPAIGNS.md.
#
# Arguments are those of `rebound campaign upgrade`.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/other_build.sh"
other_build next
"$release/rebound" campaign upgrade --next "$other/rebound" "$@"
