name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release-check:
    strategy:
      fail-fast: false
      matrix:
        # The parts of tests/release-check.sh.
        part: [package, simulations, planted, aws, processes, browsers, campaigns]
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100.1-bookworm
      # The tests make namespaces, packet rules and loop devices.
      options: --privileged
    timeout-minutes: 240
    env:
      # The image's toolchain, as in ci.yml.
      RUSTUP_TOOLCHAIN: 1.100.1
      CARGO_INCREMENTAL: 0
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # One test applies the module of an earlier commit.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version-file: package.json
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest@0.9.143,cargo-deny
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make release-check ONLY=${{ matrix.part }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.part }}
          path: target/release-check
