name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  package:
    strategy:
      matrix:
        # The EC2 SDK needs 9 GB of memory to compile. A private repository may have to name larger runners.
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # Debian 12: a newer system would link symbols that Amazon Linux 2023 lacks.
    container: rust:1.100.1-bookworm
    timeout-minutes: 120
    env:
      # The image's toolchain, as in ci.yml.
      RUSTUP_TOOLCHAIN: 1.100.1
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: The tag must name the version in Cargo.toml
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      # Each runner makes the worker's archive for its own architecture.
      - run: make package OUT=target/dist WORKERS="$(uname -m)"
      - name: Try the package without the sources and downloads
        run: |
          apt-get install -y ./target/dist/*.deb
          make clean-data
          cd /tmp
          rebound demo
          rebound sim run /opt/rebound/scenarios/eu-west-1-2025.toml
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: target/dist
          if-no-files-found: error

  publish:
    needs: package
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - run: sha256sum --check ./*.sha256
      - env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          source="$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME"
          gh release create "$GITHUB_REF_NAME" ./* --verify-tag --title "Rebound ${GITHUB_REF_NAME#v}" \
            --notes "[Install]($source/docs/start/INSTALL.md) or [upgrade]($source/CHANGELOG.md)."
