#!/usr/bin/env bash
# Makes the next quick build compile exactly those of our crates whose sources have changed. Run it in a clone's root.
#
# Cargo compares only time stamps. In a fresh clone it would compile all again. And if two clones share a target
# directory, it could take the other clone's build for this one's. So this compares the checksums that rustc.sh notes.
set -euo pipefail
shopt -s nullglob

# First make every crate look outdated. With -c, touch creates no missing files.
git -c safe.directory='*' ls-files -z '*.rs' '*.proto' | xargs -0 -r touch -c

for sums in "${CARGO_TARGET_DIR:-target}"/release/build/*/*/out/sources.sha256; do
  out=${sums%/*}
  for inputs in "$out"/*.d; do
    # A build without rustc.sh has replaced the crate since.
    if [ "$inputs" -nt "$sums" ]; then continue; fi
    # The crate has the path of another clone compiled in.
    folder="$(sed -n 's/^# env-dep:CARGO_MANIFEST_DIR=//p' "$inputs")"
    if [[ -n $folder && $folder/ != "$(pwd -P)"/* ]]; then continue; fi
    if sha256sum --check --status "$sums" < <(git -c safe.directory='*' ls-files '*clippy.toml') 2>/dev/null; then
      # Cargo compares the sources with this file's time stamp. It still checks the flags and the dependencies.
      find "$out/../fingerprint" -name 'dep-*' -exec touch {} +
    fi
  done
done
