# For scripts in this folder that need a second build with another feature: `source` this file, then call `other_build
# FEATURE`. Cargo puts both builds into the same folder, `$release`. So the second build is copied to the folder
# `$other`, and the usual build is restored, even if the script is interrupted. Sourcing this file also changes to the
# project's root.
cd "$(dirname "${BASH_SOURCE[0]}")/.."
release="${CARGO_TARGET_DIR:-target}/release"
other="$(mktemp -d)"

# Restoring the usual build is quick: cargo keeps its compiled files, each under its own hash.
packages=(-p rebound -p rebound-agent -p rebound-sim-program -p rebound-trials)
usual_build() { cargo build $(<.config/quick.flags) "${packages[@]}" --bins --quiet; }
trap 'usual_build; rm -rf "$other"' EXIT

other_build() {
  cargo build $(<.config/quick.flags) "${packages[@]}" --bins --features "rebound/$1,rebound-sim-program/$1,rebound-trials/$1"
  cp "$release"/rebound{,-agent,-sim,-trials} "$other/"
  usual_build
}
