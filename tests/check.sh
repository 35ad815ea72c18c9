#!/usr/bin/env bash
# `make check`: the format and the rules of all files, and lint and unit tests of what differs from a commit.
#
#   [SINCE=COMMIT] tests/check.sh CARGO-FLAGS…
#
# By default it checks what is not committed yet, or else the last commit. It leaves out the packages that only depend
# on a changed one: `make lint` and `make test` check those.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

since="${SINCE:-HEAD}"
if [ -z "${SINCE:-}$(git status --porcelain)" ] && git rev-parse --quiet --verify HEAD~ >/dev/null; then since=HEAD~; fi
changed="$(git diff --name-only --no-renames "$since" -- && git ls-files --others --exclude-standard)"

# Prints the name of the package in whose folder a file lies; nothing if there is none.
package_of() {
  local folder="$1"
  until [ -f "$folder/Cargo.toml" ]; do folder="$(dirname "$folder")"; done
  sed -n '/^name = /{s/.*"\(.*\)"/\1/p;q}' "$folder/Cargo.toml"
}

declare -A packages=([rebound-tidy]=1) lints=([lint-format]=1)
while read -r file; do
  case "$file" in
    *.md | *.sh) ;;
    Cargo.* | .config/* | rust-toolchain.toml) echo "check: $file concerns all packages: also run make lint test" ;;
    web/pages/* | web/tsconfig* | web/*.d.ts | docs/openapi.json | tests/web/*.js | eslint.config.js | package*.json) lints[lint-pages]=1 ;;
    *.py | */pyproject.toml) lints[lint-python]=1 ;;
    tests/scripts/*) packages[rebound-core]=1 ;;
    *) for package in $(package_of "./$file"); do packages[$package]=1; done ;;
  esac
done <<<"$changed"
echo "check: since $since: ${!lints[*]} ${!packages[*]}"
make "${!lints[@]}"

# The client turns on the feature grpc of rebound-proto. Without it, cargo would build proto and core a second time.
selected=(-p rebound-client) targets=(--lib --bins) tests="none()"
for package in "${!packages[@]}"; do
  selected+=(-p "$package")
  tests+=" | (package(=$package) - kind(test) - group(extra-*))"
done
cargo clippy "$@" "${selected[@]}" --all-targets -- -D warnings
if [ -n "${packages[rebound-core]:-}" ]; then
  selected+=(-p rebound-world) targets+=(--test all)
  tests+=" | (package(=rebound-core) & test(scripts)) | test(six_seeds)"
fi
bash tests/nextest.sh "$@" "${selected[@]}" "${targets[@]}" -E "$tests"
echo "check: passed in $SECONDS s"
