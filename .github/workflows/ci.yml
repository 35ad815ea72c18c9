name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    strategy:
      fail-fast: false
      matrix:
        command: [.ci/run, .ci/run extra]
    runs-on: ubuntu-24.04
    # Debian 12 as root, so that .ci/run can install what it needs.
    container:
      image: rust:1.100.1-bookworm
      # The tests of partitions and disks make namespaces, packet rules and loop devices.
      options: --privileged
    timeout-minutes: 120
    env:
      # The image's toolchain, in place of the newest `stable`. Keep both at the `rust-version` in Cargo.toml.
      RUSTUP_TOOLCHAIN: 1.100.1
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version-file: package.json
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest@0.9.143
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      - run: ${{ matrix.command }}
