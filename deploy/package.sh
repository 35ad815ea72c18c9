#!/usr/bin/env bash
# Makes an archive with ONNX Runtime, bubblewrap, the recognisers, scenarios, systemd units, completion scripts, manual pages,
# licences, and all programs except rebound-trials.
# If dpkg-deb is installed, also makes a package for Debian and Ubuntu. Most files are in the
# folder /opt/rebound. The programs' symbols go into an archive of their own. Each output gets a file with its checksum.
#
#   deploy/package.sh [--for-tests] [--worker MACHINE] [--with RECOGNISER-FOLDER] FOLDER-WITH-THE-PROGRAMS OUTPUT-FOLDER
#
# It builds nothing. It fails if a program would not run on Amazon Linux 2023. With --for-tests it takes seconds: it
# skips that check, the symbols and the package, and compresses little. The recogniser shelf-large is packed only if
# --with names its folder.
#
# With --worker x86_64 or --worker aarch64 it packs only what a worker needs, and makes no package. For another
# architecture than this machine's, run `deploy/setup.sh cross MACHINE` first.
#
# To get identical packages from identical files, it sorts names, sets all time stamps to the time of the commit, and
# makes root the owner of everything.
set -euo pipefail

for_tests=false level=9 for_worker=false machine="$(uname -m)"
recognisers=()
while [ $# -gt 2 ]; do
  case "$1" in
    --for-tests) for_tests=true level=1 ;;
    --worker) for_worker=true machine="$2"; shift ;;
    --with)
      shift
      [ -f "$1/manifest.toml" ] || {
        echo "$1 is no recogniser: it has no manifest.toml. \`rebound-agent fetch shelf-large\` makes that one." >&2
        exit 1
      }
      recognisers+=("$1")
      ;;
    *) break ;;
  esac
  shift
done
[ $# = 2 ] || { echo "usage: $0 [--for-tests] [--worker MACHINE] [--with RECOGNISER-FOLDER] FOLDER-WITH-THE-PROGRAMS OUTPUT-FOLDER" >&2; exit 2; }
readonly PROGRAMS="$1" OUT="$2"
readonly HERE="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
readonly CACHE="${XDG_CACHE_HOME:-$HOME/.cache}/rebound"
readonly VERSION="$(sed -n '/^\[workspace.package\]/,/^\[/s/^version *= *"\(.*\)"/\1/p' "$HERE/Cargo.toml")"
case "$machine" in x86_64) arch=amd64 ;; aarch64) arch=arm64 ;; *) echo "$machine is neither x86_64 nor aarch64" >&2; exit 2 ;; esac
runtime="$CACHE/onnxruntime" cross=""
[ "$machine" = "$(uname -m)" ] || runtime+="/$machine" cross="$machine-linux-gnu-"
[ -d "$runtime" ] || { echo "ONNX Runtime is not in $runtime: deploy/setup.sh fetches it" >&2; exit 1; }
SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(git -c safe.directory='*' -C "$HERE" log -1 --format=%ct)}"
export SOURCE_DATE_EPOCH LC_ALL=C TZ=UTC
umask 022

stage="$(mktemp -d)"
trap 'rm -rf -- "$stage"' EXIT
root="$stage/root" own="$stage/root/opt/rebound"

# finish NAME: writes the checksum of an output, and prints the output's path.
finish() {
  (cd "$OUT" && sha256sum "$1" >"$1.sha256")
  echo "$OUT/$1"
}

# archive NAME FOLDER PATHS…: makes an archive to unpack in /.
archive() {
  tar --create --directory "$2" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner "${@:3}" |
    gzip "-$level" -n >"$OUT/$1"
  finish "$1"
}

# archives NAME: packs the programs and their symbols. Only the whole archive's name may match rebound-*.tar.gz, with
# which scripts find it.
archives() {
  archive "$1-$VERSION-$arch.tar.gz" "$root" opt usr
  $for_tests || archive "symbols-$1-$VERSION-$arch.tar.gz" "$stage/symbols" opt
}

mkdir -p "$own" "$OUT"
install -m 0755 "$PROGRAMS/rebound-agent" "$own/"
install -m 0644 "$(readlink -f "$runtime/libonnxruntime.so")" "$own/libonnxruntime.so"
# Workers install nothing, and run pushed programs with bubblewrap.
bubblewrap="$(bash "$HERE/deploy/setup.sh" bubblewrap "$machine")"
install -D -m 0755 "$bubblewrap/usr/bin/bwrap" "$own/libexec/bwrap"
install -D -m 0644 "$bubblewrap/usr/share/doc/bubblewrap/copyright" "$own/licenses/LICENSE-bubblewrap"
if ! $for_worker; then
  install -m 0755 "$PROGRAMS"/rebound{,-ec2,-pricer,-sim} "$own/"
  # Servers encrypt their backups with age, which Amazon Linux does not have.
  for program in age age-keygen; do
    found="$(command -v "$program")" || { echo "$program is not here: install the package age" >&2; exit 1; }
    install -m 0755 "$found" "$own/$program"
  done
fi
if $for_tests; then
  "${cross}strip" --strip-unneeded "$own"/rebound*
else
  find "$own" -type f -not -path '*/licenses/*' -exec bash "$HERE/deploy/check-symbols.sh" {} +
  # Each new worker downloads the archive, so symbols ship apart. Debuggers and backtraces find them by the link.
  symbols="$stage/symbols/opt/rebound/.debug"
  mkdir -p "$symbols"
  for program in "$own"/rebound*; do
    "${cross}objcopy" --only-keep-debug "$program" "$symbols/${program##*/}.debug"
    "${cross}objcopy" --strip-all --add-gnu-debuglink="$symbols/${program##*/}.debug" "$program"
  done
fi
for recogniser in "$HERE"/agent/recognisers/*/; do
  [ "$(basename "$recogniser")" = shelf-large ] || recognisers=("$recogniser" "${recognisers[@]}")
done
for recogniser in "${recognisers[@]}"; do
  name="$(basename "$recogniser")"
  mkdir -p "$own/recognisers/$name"
  install -m 0644 "$recogniser"/* "$own/recognisers/$name/"
done
# Other recognisers share models with shelf. As hard links they are packed once.
for model in "$own"/recognisers/*/*.onnx; do
  shared="$own/recognisers/shelf/${model##*/}"
  if [ "$model" != "$shared" ] && cmp -s "$shared" "$model"; then ln -f "$shared" "$model"; fi
done
mkdir -p "$own/licenses"
install -m 0644 "$HERE"/LICENSE-* "$own/licenses/"
install -m 0644 "$runtime/LICENSE" "$own/licenses/LICENSE-onnxruntime"
install -m 0644 "$runtime/ThirdPartyNotices.txt" "$own/licenses/NOTICES-onnxruntime.txt"
packages=(rebound-agent)
$for_worker || packages+=(rebound rebound-{ec2,pricer,sim}-program)
python3 "$HERE/deploy/licences.py" "$machine" "${packages[@]}" >"$own/licenses/NOTICES-crates.txt"
# Rust's standard library is in each program too. rustup installs its notices.
notices="$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html"
if [ -f "$notices" ]; then install -m 0644 "$notices" "$own/licenses/NOTICES-rust.html"; fi
if $for_worker; then
  install -D -m 0644 -t "$root/usr/lib/systemd/system" "$HERE"/deploy/systemd/rebound-agent*.service
  archives worker-rebound
  exit 0
fi

install -m 0755 "$HERE/deploy/aws/ship_logs.py" "$own/ship-logs"
install -m 0755 "$HERE/deploy/aws/lend_keys.py" "$own/lend-keys"
install -m 0644 "$HERE/deploy/aws/amazon-identity.pem" "$own/"
install -m 0644 "${AGE_LICENSE:-/usr/share/doc/age/copyright}" "$own/licenses/LICENSE-age"
install -D -m 0644 -t "$own/monitoring" "$HERE"/deploy/monitoring/*
install -D -m 0644 -t "$own/licenses/fonts" "$HERE"/dev/assets/fonts/{LICENSE-*,README.md}
# Scenarios that name a recording outside the project could not be played.
while read -r file; do
  install -D -m 0644 "$HERE/$file" "$own/$file"
done < <(cd "$HERE" && grep -RLF --include='*.'{toml,csv,gz,md} '"../../' scenarios policies)
# Alerts link to the manual.
python3 "$HERE/deploy/manual.py" "$own/docs"
mkdir -p "$root/usr/share/doc/rebound"
ln -s ../../../../opt/rebound/docs "$root/usr/share/doc/rebound/manual"
for licence in "$HERE"/web/pages/*/*.LICENSE; do
  install -m 0644 "$licence" "$own/licenses/LICENSE-$(basename "$licence" .LICENSE)"
done
install -D -m 0644 -t "$root/usr/lib/systemd/system" "$HERE"/deploy/systemd/*.service

"$own/rebound" man "$root/usr/share/man/man1"
gzip -9 -n "$root"/usr/share/man/man1/*
mkdir -p "$root"/usr/share/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
"$own/rebound" completion bash >"$root/usr/share/bash-completion/completions/rebound"
"$own/rebound" completion zsh >"$root/usr/share/zsh/vendor-completions/_rebound"
"$own/rebound" completion fish >"$root/usr/share/fish/vendor_completions.d/rebound.fish"

archives rebound
if $for_tests; then exit 0; fi

if ! command -v dpkg-deb >/dev/null; then
  echo "no .deb: dpkg-deb is not here" >&2
  exit 0
fi
# Put only links in /usr/bin: each program looks for the others next to its real file in /opt/rebound.
mkdir -p "$root/usr/bin" "$root/DEBIAN"
for program in rebound rebound-agent rebound-pricer; do ln -s "../../opt/rebound/$program" "$root/usr/bin/$program"; done
# The package needs at least this version of the C library: the oldest with all symbols that the programs use.
libc="$(objdump -T "$own"/rebound* | grep -o 'GLIBC_[0-9.]*' | sort -uV | tail -1)"
cat >"$root/DEBIAN/control" <<CONTROL
Package: rebound
Version: $VERSION
Architecture: $arch
Maintainer: Rebound <rebound@localhost>
Depends: libc6 (>= ${libc#GLIBC_}), libcap2, libgcc-s1, libselinux1, libstdc++6, ca-certificates
Suggests: skopeo
Section: admin
Priority: optional
Installed-Size: $(du -sk --apparent-size "$root/opt" "$root/usr" | awk '{ sum += $1 } END { print sum }')
Description: photo recognition in bursts, on the cheapest machines that are in time
 A scheduler replicated with Raft gives photos to workers, and buys spot or
 on-demand machines for them. This package has the server, the worker with its
 recognisers, the operators' commands and the cost simulator.
CONTROL
find "$root" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
dpkg-deb --root-owner-group -Zxz --build "$root" "$OUT/rebound_${VERSION}_$arch.deb" >/dev/null
finish "rebound_${VERSION}_$arch.deb"
