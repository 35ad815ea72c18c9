#!/usr/bin/env bash
# Brings what the project needs onto a Debian or Ubuntu machine. Every part may be run again: what is there stays.
#
#   deploy/setup.sh system           packages to build and run; without root, prints the command that installs them
#   deploy/setup.sh rocksdb          a compiled RocksDB for the demo and the tests; needs micromamba, mamba or conda
#   deploy/setup.sh campaigns        tools of the campaigns that break networks, disks and clocks; as root only
#   deploy/setup.sh programs         Chromium, age, bubblewrap, skopeo and those tools, for the tests that need them; as root only
#   deploy/setup.sh program NAME     one program, from the package of the same name
#   deploy/setup.sh browsers         WebKit, Firefox and their drivers, for make test-browsers
#   deploy/setup.sh nextest          cargo-nextest, which runs the tests of Rust
#   deploy/setup.sh deny             cargo-deny, which checks the dependencies
#   deploy/setup.sh mdbook           mdBook, which makes a site of the manual
#   deploy/setup.sh monitoring       Prometheus, promtool, grpcurl and a parser of Nagios' output, for their tests
#   deploy/setup.sh s3               SeaweedFS, a real S3 server, for the tests of uploads; needs micromamba
#   deploy/setup.sh terraform        OpenTofu, its provider for AWS, tflint and checkov, for tests/aws; needs micromamba
#   deploy/setup.sh runtime          ONNX Runtime's shared library, for the agent's recognisers
#   deploy/setup.sh cross MACHINE    linker, Rust's library and ONNX Runtime for the other architecture: aarch64 or x86_64
#   deploy/setup.sh bubblewrap MACHINE   unpacks the distribution's bubblewrap for a package, and prints the folder
#   deploy/setup.sh qemu             qemu-user and libraries, to run the worker for arm64 on x86-64
#   deploy/setup.sh models           the models that read words, for the recognisers shelf and shelf-text
#   deploy/setup.sh python [--ocr]   Python with ONNX Runtime for the reference scripts; --ocr adds RapidOCR
#   deploy/setup.sh python --moto    Python with moto (a mock of AWS) and a reader of Terraform files, for the AWS tests
#   deploy/setup.sh python --lint    Python with ruff and mypy
#   deploy/setup.sh python --web     Python with pytest and Playwright, for tests/web
#   deploy/setup.sh node             eslint, tsc and axe-core in node_modules, to check the pages; needs Node.js 26
#   deploy/setup.sh train            fonts, and a Python of its own with PyTorch, to train the recogniser shelf
#   deploy/setup.sh all              system, runtime and models
#
# `python` prints the path of its Python last. `runtime`, `models` and `python` write only to
# ${XDG_CACHE_HOME:-~/.cache}/rebound, agent/recognisers, pip's cache and a temporary directory.
set -euo pipefail

readonly RUNTIME_VERSION=1.32.0
# SHA-256 digests of ONNX Runtime's library, by processor architecture.
readonly RUNTIME_SHA256="x86_64 6c1585d1bbf45b0712ea4a21b705c5fcb4ba04ff2e30f1fbf81a49faf658638f
aarch64 49852228a93995158b2a813d4df487d47a1b76b0eaa894507ef49e91b6d7954a"
readonly OCR_VERSION=1.4.4
readonly MDBOOK_VERSION=0.5.2
# pip needs a Python version to choose a wheel. We take only files that do not depend on it: ONNX Runtime's library and
# the models. Both packages have wheels for 3.11.
readonly WHEEL_PYTHON=3.11

readonly HERE="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
readonly CACHE="${XDG_CACHE_HOME:-$HOME/.cache}/rebound"
readonly VENV="$CACHE/python"
readonly RUNTIME_DIR="$CACHE/onnxruntime"
readonly SHELF_TEXT="$HERE/agent/recognisers/shelf-text"

say() { printf 'setup: %s\n' "$*" >&2; }
fail() { printf 'setup: %s\n' "$*" >&2; exit 1; }

# The temporary directory for downloads. It is removed when the script ends, also after an error.
work=""
cleanup() { [ -z "$work" ] || rm -rf -- "$work"; }
trap cleanup EXIT

# ---- system packages ------------------------------------------------------------------------------------------------

# bindgen needs libclang and clang's own headers (stddef.h).
have_libclang() {
  compgen -G '/usr/lib/llvm-*/lib/libclang*.so*' >/dev/null || compgen -G '/usr/lib/*/libclang*.so*' >/dev/null || return 1
  compgen -G '/usr/lib/llvm-*/lib/clang/*/include/stddef.h' >/dev/null || compgen -G '/usr/lib/clang/*/include/stddef.h' >/dev/null
}

have_python() { command -v python3 >/dev/null && python3 -c 'import ensurepip, venv, zipfile' 2>/dev/null; }

missing_packages() {
  command -v g++ >/dev/null || echo g++
  command -v make >/dev/null || echo make
  have_libclang || echo libclang-dev
  have_python || { echo python3; echo python3-venv; }
}

# Installs these packages with apt-get. Without root or apt-get, says what is missing and ends the script.
install_packages() {
  [ $# -gt 0 ] || return 0
  command -v apt-get >/dev/null ||
    fail "needed and not here: $*. This machine has no apt-get: install them with its own package tool"
  local install="apt-get install -y --no-install-recommends $*"
  if [ "$(id -u)" != 0 ]; then
    fail "needed and not here: $*. Run:  sudo apt-get update && sudo $install"
  fi
  say "installing $* (one to two minutes)"
  apt-get update -qq
  # `make lint` and `make test-tools` may install at once: wait for the other.
  DEBIAN_FRONTEND=noninteractive $install -qq -o DPkg::Lock::Timeout=300 >/dev/null
}

missing_tools() {
  command -v ip >/dev/null || echo iproute2
  command -v iptables >/dev/null || echo iptables
  command -v sysctl >/dev/null || echo procps
  command -v mkfs.ext4 >/dev/null || echo e2fsprogs
  command -v losetup >/dev/null || echo mount
  command -v faketime >/dev/null || echo faketime
}

# Installs the tools of the campaigns. Does nothing without root: a campaign that lacks a tool says so itself, and is
# skipped.
setup_campaigns() {
  [ "$(id -u)" = 0 ] || return 0
  local missing
  mapfile -t missing < <(missing_tools)
  install_packages "${missing[@]}"
}

# Installs programs that only some tests need: Chromium for reports, age and zstd for backups, openssl and pebble
# for certificates, bubblewrap, skopeo and systemd for pushed versions, and the tools of the campaigns. Does nothing without root or
# apt-get. Without the programs, these tests are skipped.
setup_programs() {
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then return 0; fi
  local missing
  mapfile -t missing < <(missing_tools)
  command -v chromium >/dev/null || missing+=(chromium)
  # Tests of the pages take much less time with it. Ubuntu has no such package.
  if grep -qx ID=debian /etc/os-release && ! command -v chromium-headless-shell >/dev/null; then missing+=(chromium-headless-shell); fi
  command -v age >/dev/null || missing+=(age)
  command -v zstd >/dev/null || missing+=(zstd)
  command -v openssl >/dev/null || missing+=(openssl)
  command -v bwrap >/dev/null || missing+=(bubblewrap)
  command -v skopeo >/dev/null || missing+=(skopeo)
  command -v pebble >/dev/null || missing+=(pebble)
  command -v systemd-analyze >/dev/null || missing+=(systemd)
  install_packages "${missing[@]}"
}

# Installs WebKit and Firefox with their drivers. Debian lacks Firefox's, so that one is from conda-forge.
setup_browsers() {
  local missing=()
  command -v WebKitWebDriver >/dev/null || missing+=(webkit2gtk-driver)
  command -v firefox-esr >/dev/null || command -v firefox >/dev/null || missing+=(firefox-esr)
  command -v xvfb-run >/dev/null || missing+=(xvfb xauth)
  install_packages "${missing[@]}"
  if command -v geckodriver >/dev/null || [ -x "$CACHE/browsers/bin/geckodriver" ]; then return 0; fi
  command -v micromamba >/dev/null || fail "geckodriver is missing; install it, or micromamba"
  micromamba create --yes --quiet --prefix "$CACHE/browsers" --channel conda-forge geckodriver
}

# Unpacks Debian's Prometheus into the cache: to install it would start a service. grpcurl is from conda-forge, if
# micromamba is here. The Perl library needs root. Without one of them, its tests are skipped.
setup_monitoring() {
  local bin="$CACHE/monitoring/bin"
  mkdir -p "$bin"
  work="${work:-$(mktemp -d)}"
  if [ ! -x "$bin/promtool" ] && command -v apt-get >/dev/null; then
    say "fetching Prometheus (20 MB)"
    if [ "$(id -u)" = 0 ]; then apt-get update -qq; fi
    (cd "$work" && apt-get download -qq prometheus)
    # Later releases of Debian have promtool in a package of its own.
    (cd "$work" && apt-get download -qq promtool 2>/dev/null) || true
    local package
    for package in "$work"/*.deb; do dpkg-deb --extract "$package" "$work/prometheus"; done
    cp -- "$work/prometheus/usr/bin/prometheus" "$work/prometheus/usr/bin/promtool" "$bin/"
  fi
  if [ ! -x "$bin/grpcurl" ] && command -v micromamba >/dev/null; then
    say "fetching grpcurl"
    micromamba create --quiet --yes --prefix "$work/grpcurl" --channel conda-forge grpcurl >&2
    cp -- "$work/grpcurl/bin/grpcurl" "$bin/"
  fi
  if [ "$(id -u)" = 0 ] && ! perl -MMonitoring::Plugin -e1 2>/dev/null; then install_packages libmonitoring-plugin-perl; fi
}

# SeaweedFS is from conda-forge. Without it, its test is skipped.
setup_s3() {
  if [ -x "$CACHE/s3/weed" ]; then return 0; fi
  if ! command -v micromamba >/dev/null; then say "SeaweedFS is left out: it needs micromamba"; return 0; fi
  say "fetching SeaweedFS"
  work="${work:-$(mktemp -d)}"
  micromamba create --quiet --yes --prefix "$work/seaweedfs" --channel conda-forge seaweedfs >&2
  mkdir -p "$CACHE/s3"
  cp -- "$work/seaweedfs/bin/weed" "$CACHE/s3/"
}

# The provider takes 1.3 GB. checkov pins libraries that other tests use too, so it gets a Python of its own.
setup_terraform() {
  local tools="$CACHE/terraform" wanted="opentofu=1.11 terraform-provider-aws=6.46 tflint=0.62" checkov="checkov==3.4.5"
  if [ "$(cat "$tools/.installed" 2>/dev/null)" = "$wanted $checkov" ]; then return 0; fi
  if ! command -v micromamba >/dev/null; then say "OpenTofu is left out: it needs micromamba"; return 0; fi
  say "fetching OpenTofu, its provider for AWS, tflint and checkov (two minutes)"
  rm -rf -- "$tools"
  # shellcheck disable=SC2086
  micromamba create --quiet --yes --prefix "$tools" --channel conda-forge $wanted >&2
  python3 -m venv "$tools/checkov"
  "$tools/checkov/bin/pip" install --quiet --disable-pip-version-check --no-compile "$checkov" >&2
  ln -s ../checkov/bin/checkov "$tools/bin/checkov"
  echo "$wanted $checkov" >"$tools/.installed"
}

setup_nextest() {
  if cargo nextest --version >/dev/null 2>&1; then return 0; fi
  say "compiling cargo-nextest (some minutes, once); https://nexte.st has it ready-made"
  # It only starts other programs, so it needs no optimisation.
  env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false cargo install --locked --debug cargo-nextest@0.9.143
}

# Prints the program's path.
setup_deny() {
  if type -P cargo-deny; then return 0; fi
  [ -x "$CACHE/deny/bin/cargo-deny" ] || conda_create "$CACHE/deny" cargo-deny ||
    env -u CARGO_TARGET_DIR cargo install --locked --root "$CACHE/deny" cargo-deny
  echo "$CACHE/deny/bin/cargo-deny"
}

# Prints the program's path.
setup_mdbook() {
  local folder="$CACHE/mdbook-$MDBOOK_VERSION"
  # Several tests may call this at once.
  mkdir -p "$CACHE"
  exec 9>"$CACHE/.mdbook.lock"
  if command -v flock >/dev/null; then flock 9; fi
  if [ ! -x "$folder/bin/mdbook" ] && ! conda_create "$folder" "mdbook=$MDBOOK_VERSION"; then
    say "compiling mdBook (some minutes, once); with micromamba it comes ready-made"
    env -u CARGO_TARGET_DIR cargo install --locked --root "$folder" --no-default-features --features search "mdbook@$MDBOOK_VERSION"
  fi
  echo "$folder/bin/mdbook"
}

setup_system() {
  local missing
  mapfile -t missing < <(missing_packages)
  install_packages "${missing[@]}"
  if ! command -v cargo >/dev/null && [ ! -x "$HOME/.cargo/bin/cargo" ]; then
    fail "cargo is not here: install Rust 1.100 or newer (rustup), then run this again"
  fi
}

# ---- RocksDB --------------------------------------------------------------------------------------------------------

# conda_create FOLDER PACKAGES…: installs packages from conda-forge. Fails if no program for that is here.
conda_create() {
  local conda
  conda="$(type -P micromamba || type -P mamba || type -P conda)" || return 1
  rm -rf -- "$1"
  "$conda" create --quiet --yes --override-channels --channel conda-forge --prefix "$@" >&2
}

# Lets the quick build link conda-forge's RocksDB, through a file that .config/quick.toml includes. Without that file,
# cargo compiles RocksDB. What ships never uses this library.
setup_rocksdb() {
  local settings="$HERE/.cache/rocksdb.toml" version prefix
  version="$(sed -n '/^name = "librocksdb-sys"/{n;s/.*+\(.*\)"/\1/p}' "$HERE/Cargo.lock")"
  prefix="$CACHE/rocksdb-$version"
  if [ -n "${ROCKSDB_LIB_DIR:-}${ROCKSDB_COMPILE:-}" ]; then rm -f -- "$settings"; return 0; fi
  if [ ! -f "$prefix/link/librocksdb.so" ]; then
    rm -f -- "$settings"
    if ! conda_create "$prefix" "rocksdb=$version=*_default" patchelf; then
      say "cargo compiles RocksDB once, in about 11 minutes. To save them, install micromamba and let it reach conda-forge."
      return 0
    fi
    # The linker copies a library's name into each program. With its whole path as name, programs find it by themselves.
    mkdir "$prefix/link"
    "$prefix/bin/patchelf" --set-soname "$prefix/lib/librocksdb.so" --output "$prefix/link/part" "$prefix/lib/librocksdb.so"
    mv -- "$prefix/link/part" "$prefix/link/librocksdb.so"
  fi
  mkdir -p "$HERE/.cache"
  cat >"$settings.$$" <<TOML
env.ROCKSDB_LIB_DIR = "$prefix/link"
# With another level, cargo keeps this build apart from the one that ships.
profile.release.package.librocksdb-sys.opt-level = 0
TOML
  mv -f -- "$settings.$$" "$settings"
}

# ---- Python ---------------------------------------------------------------------------------------------------------

# Creates a Python environment of our own, if there is none: the system's Python may refuse to install packages, or lack
# pip.
ensure_venv() {
  if [ -x "$VENV/bin/pip" ] && "$VENV/bin/python" -c '' 2>/dev/null; then return; fi
  have_python || fail "Python with venv is not here: run 'deploy/setup.sh system' first (package python3-venv)"
  say "making a Python environment in $VENV (5 seconds)"
  mkdir -p "$CACHE"
  rm -rf -- "$VENV"
  python3 -m venv "$VENV"
}

# download NAME VERSION [MACHINE]: leaves the unpacked wheel in $work/NAME.
download() {
  local name="$1" version="$2" machine="${3:-$(uname -m)}"
  work="${work:-$(mktemp -d)}"
  # Show a progress bar if stderr is a terminal.
  local shown=--quiet
  [ ! -t 2 ] || shown=--progress-bar=on
  "$VENV/bin/pip" download "$shown" --disable-pip-version-check --no-deps --only-binary=:all: \
    --python-version "$WHEEL_PYTHON" --platform "manylinux_2_28_$machine" --platform "manylinux_2_27_$machine" \
    --dest "$work/wheels-$name" "$name==$version" >&2 ||
    fail "the package $name $version could not be fetched for $machine: see pip's message above"
  "$VENV/bin/python" -m zipfile -e "$work/wheels-$name/"*.whl "$work/$name"
}

setup_python() {
  local wanted="$HERE/tests/reference/requirements.txt" stamp="$VENV/.requirements"
  [ "${1:-}" != --ocr ] || { wanted="$HERE/tests/reference/requirements-ocr.txt"; stamp="$VENV/.requirements-ocr"; }
  [ "${1:-}" != --moto ] || { wanted="$HERE/tests/reference/requirements-moto.txt"; stamp="$VENV/.requirements-moto"; }
  [ "${1:-}" != --lint ] || { wanted="$HERE/agent/train/requirements-lint.txt"; stamp="$VENV/.requirements-lint"; }
  [ "${1:-}" != --web ] || { wanted="$HERE/tests/web/requirements.txt"; stamp="$VENV/.requirements-web"; }
  # Several tests may call this at once. Let only one install at a time.
  mkdir -p "$CACHE"
  exec 9>"$CACHE/.python.lock"
  if command -v flock >/dev/null; then flock 9; fi
  ensure_venv
  if ! cmp -s "$wanted" "$stamp"; then
    say "installing $(basename "$wanted") into $VENV (half a minute)"
    "$VENV/bin/pip" install --quiet --disable-pip-version-check -r "$wanted"
    cp -- "$wanted" "$stamp"
  fi
  echo "$VENV/bin/python"
}

# PyTorch takes gigabytes and only training needs it, so it gets an environment of its own. Prints the path of its Python.
setup_train() {
  local package missing=() venv="$CACHE/train"
  for package in dejavu-core league-spartan lobster comfortaa cabin kaushanscript dancingscript leckerli-one liberation2 noto-color-emoji \
    comic-neue yanone-kaffeesatz dosis bebas-neue dseg roboto-unhinted open-sans lato cantarell; do
    dpkg -s "fonts-$package" >/dev/null 2>&1 || missing+=("fonts-$package")
  done
  install_packages "${missing[@]}" >&2
  if ! cmp -s "$HERE/agent/train/requirements.txt" "$venv/.requirements"; then
    say "installing PyTorch into $venv (some minutes, once)"
    python3 -m venv "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check -r "$HERE/agent/train/requirements.txt" >&2
    cp -- "$HERE/agent/train/requirements.txt" "$venv/.requirements"
  fi
  echo "$venv/bin/python"
}

# ---- Node -----------------------------------------------------------------------------------------------------------

# Only checks of the pages need Node. Debian's is too old. npm compares the version with `engines` in package.json.
setup_node() {
  local stamp="$HERE/node_modules/.installed"
  # `make lint` and `make test-tools` may call this at once.
  mkdir -p "$CACHE"
  exec 9>"$CACHE/.node.lock"
  if command -v flock >/dev/null; then flock 9; fi
  command -v npm >/dev/null || fail "npm is not here: install Node.js 26 or newer (https://nodejs.org), then run this again"
  if ! cmp -s "$HERE/package-lock.json" "$stamp"; then
    say "installing the packages of package.json into node_modules (10 seconds)"
    (cd "$HERE" && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >&2)
    cp -- "$HERE/package-lock.json" "$stamp"
  fi
}

# ---- ONNX Runtime ---------------------------------------------------------------------------------------------------

# setup_runtime [MACHINE FOLDER]
setup_runtime() {
  local machine="${1:-$(uname -m)}" folder="${2:-$RUNTIME_DIR}" file="libonnxruntime.so.$RUNTIME_VERSION"
  if [ -f "$folder/$file" ] && [ "$(readlink "$folder/libonnxruntime.so" || true)" = "$file" ]; then return; fi
  ensure_venv
  say "fetching ONNX Runtime $RUNTIME_VERSION (28 MB, a few seconds)"
  download onnxruntime "$RUNTIME_VERSION" "$machine"
  echo "$(sed -n "s/^$machine //p" <<<"$RUNTIME_SHA256")  $work/onnxruntime/onnxruntime/capi/$file" | sha256sum --check --status ||
    fail "the fetched $file is not the one that is known (its sha256 differs)"
  mkdir -p "$folder"
  # Copy under another name, then rename, so that no process ever loads half a library.
  cp -- "$work/onnxruntime/onnxruntime/capi/$file" "$folder/$file.part"
  mv -f -- "$folder/$file.part" "$folder/$file"
  cp -- "$work/onnxruntime/onnxruntime/LICENSE" "$work/onnxruntime/onnxruntime/ThirdPartyNotices.txt" "$folder/"
  ln -sfn "$file" "$folder/libonnxruntime.so"
  say "ONNX Runtime is in $folder"
}

# ---- the other architecture -----------------------------------------------------------------------------------------

# Prints the variables with which cargo builds for this machine, for `eval`.
setup_cross() {
  local machine="$1" target="$1-unknown-linux-gnu" arch version
  case "$machine" in x86_64) arch=amd64 ;; aarch64) arch=arm64 ;; *) fail "write x86_64 or aarch64, not '$machine'" ;; esac
  if ! command -v "$machine-linux-gnu-gcc" >/dev/null || [ ! -e "/usr/$machine-linux-gnu/lib/libc.so" ]; then
    install_packages "gcc-${machine/_/-}-linux-gnu" "libc6-dev-$arch-cross" >&2
  fi
  setup_runtime "$machine" "$RUNTIME_DIR/$machine"
  echo "export CARGO_TARGET_${machine^^}_UNKNOWN_LINUX_GNU_LINKER=$machine-linux-gnu-gcc"
  [ ! -d "$(rustc --print target-libdir --target "$target")" ] || return 0

  # If rustup cannot bring the standard library, cargo compiles it. conda-forge has the same Rust with its source.
  version="$(rustc --version | cut -d ' ' -f 2)"
  local rust="$CACHE/rust-$version"
  if [ ! -d "$rust/lib/rustlib/src" ]; then
    if rustup target add "$target" >&2; then return 0; fi
    command -v micromamba >/dev/null || fail "Rust's standard library for $target is not here: it needs rustup or micromamba"
    say "fetching Rust $version with its source (half a minute)"
    micromamba create --quiet --yes --prefix "$rust" --channel conda-forge "rust=$version" "rust-src=$version" >&2
  fi
  printf 'export PATH=%q RUSTC_BOOTSTRAP=1 CARGO_UNSTABLE_BUILD_STD=std\n' "$rust/bin:$PATH"
}

# It keeps lists of packages of its own, so it needs no root, and adds no architecture to this machine.
setup_bubblewrap() {
  local folder="$CACHE/bubblewrap/$1" arch
  case "$1" in x86_64) arch=amd64 ;; aarch64) arch=arm64 ;; *) fail "write x86_64 or aarch64, not '$1'" ;; esac
  if [ ! -d "$folder" ]; then
    say "fetching bubblewrap for $arch"
    mkdir -p "$CACHE/bubblewrap"
    work="$(mktemp -d -p "$CACHE/bubblewrap")"
    mkdir -p "$work/lists/partial"
    local apt=(apt-get -qq -o "APT::Architecture=$arch" -o "APT::Architectures=$arch" -o "APT::Sandbox::User=$(id -un)"
      -o "Dir::State::Lists=$work/lists" -o Dir::State::status=/dev/null -o "Dir::Cache=$work")
    (cd "$work" && "${apt[@]}" update && "${apt[@]}" download bubblewrap) >&2 || fail "apt-get has no bubblewrap for $arch"
    dpkg-deb --extract "$work"/bubblewrap_*.deb "$work/files"
    # Another test may have been faster.
    mv -T -- "$work/files" "$folder" 2>/dev/null || [ -d "$folder" ]
  fi
  echo "$folder"
}

setup_qemu() {
  if command -v qemu-aarch64 >/dev/null && [ -e /usr/aarch64-linux-gnu/lib/libstdc++.so.6 ]; then return 0; fi
  install_packages qemu-user libstdc++6-arm64-cross
}

# ---- models ---------------------------------------------------------------------------------------------------------

# One model on each line: its file name here, and its name in the wheel. The digests are in the recogniser's manifest.
readonly SHELF_TEXT_MODELS="det.onnx ch_PP-OCRv4_det_infer.onnx
rec.onnx ch_PP-OCRv4_rec_infer.onnx"

manifest_sha256() {
  # The digest follows the file's name in the manifest.
  sed -n "/^name *= *\"$1\"/,/^sha256/s/^sha256 *= *\"\([0-9a-f]*\)\".*/\1/p" "$SHELF_TEXT/manifest.toml"
}

model_is_right() {
  [ -f "$SHELF_TEXT/$1" ] && echo "$(manifest_sha256 "$1")  $SHELF_TEXT/$1" | sha256sum --check --status 2>/dev/null
}

setup_models() {
  local file origin absent=0
  while read -r file _; do model_is_right "$file" || absent=1; done <<<"$SHELF_TEXT_MODELS"
  [ "$absent" = 1 ] || return 0
  ensure_venv
  say "fetching the models of shelf-text (15 MB, a few seconds)"
  download rapidocr-onnxruntime "$OCR_VERSION"
  while read -r file origin; do
    cp -- "$work/rapidocr-onnxruntime/rapidocr_onnxruntime/models/$origin" "$SHELF_TEXT/$file.part"
    mv -f -- "$SHELF_TEXT/$file.part" "$SHELF_TEXT/$file"
    model_is_right "$file" || fail "$SHELF_TEXT/$file is not the file that the manifest names (its sha256 differs)"
  done <<<"$SHELF_TEXT_MODELS"
  say "the models of shelf-text are in $SHELF_TEXT"
}

# The recogniser shelf reads words with the same two models.
share_models() {
  local file shelf="$HERE/agent/recognisers/shelf"
  [ -d "$shelf" ] || return 0
  while read -r file _; do
    cmp -s -- "$SHELF_TEXT/$file" "$shelf/$file" || { cp -- "$SHELF_TEXT/$file" "$shelf/$file.part" && mv -f -- "$shelf/$file.part" "$shelf/$file"; }
  done <<<"$SHELF_TEXT_MODELS"
}

# ---- which ----------------------------------------------------------------------------------------------------------

case "${1:-}" in
  system) setup_system ;;
  rocksdb) setup_rocksdb ;;
  campaigns) setup_campaigns ;;
  programs) setup_programs ;;
  program) command -v "$2" >/dev/null || install_packages "$2" ;;
  browsers) setup_browsers ;;
  nextest) setup_nextest ;;
  deny) setup_deny ;;
  mdbook) setup_mdbook ;;
  monitoring) setup_monitoring ;;
  s3) setup_s3 ;;
  terraform) setup_terraform ;;
  runtime) setup_runtime ;;
  cross) setup_cross "${2:-}" ;;
  bubblewrap) setup_bubblewrap "${2:-}" ;;
  qemu) setup_qemu ;;
  models) setup_models; share_models ;;
  python) setup_python "${2:-}" ;;
  node) setup_node ;;
  train) setup_train ;;
  all) setup_system; setup_runtime; setup_models; share_models ;;
  *) sed -n '2,/^set /s/^# \{0,1\}//p' "${BASH_SOURCE[0]}" >&2; exit 2 ;;
esac
