#!/usr/bin/env bash
# `make test-package`: installs the .deb on a new, minimal Debian 12, without sources, compiler or Python. There a user
# without rights runs the demo and the README's scenario. Needs root.
#
#   tests/installed.sh FOLDER-WITH-THE-PACKAGES
set -euo pipefail
if ! unshare --mount true 2>/dev/null; then
  echo "test-package: skipped: needs root that may make namespaces"
  exit 0
fi
cd "$1"
sha256sum --check --quiet ./*.sha256
DEB="$(ls -t "$PWD"/rebound_*.deb | sed -n 1p)"
export DEB
as_user='chroot --userspec=nobody:nogroup "$1" env -i -C /tmp HOME=/tmp PATH=/usr/bin'
# shellcheck disable=SC2016
unshare --mount mmdebstrap --variant=apt --format=null --include=ca-certificates --dpkgopt=force-unsafe-io \
  --customize-hook='cp "$DEB" "$1/tmp/rebound.deb" && chroot "$1" dpkg --install /tmp/rebound.deb' \
  --customize-hook='grep -q "^raft " "$1/opt/rebound/licenses/NOTICES-crates.txt"' \
  --customize-hook='test -s "$1/opt/rebound/licenses/LICENSE-land"' \
  --customize-hook="$as_user rebound demo" \
  --customize-hook="$as_user rebound sim run /opt/rebound/scenarios/eu-west-1-2025.toml" \
  --verbose bookworm /dev/null
