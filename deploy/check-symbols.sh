#!/usr/bin/env bash
# Checks that programs and libraries need nothing that a stock Amazon Linux 2023 lacks. Names each library and symbol
# that is too new, and then fails.
#
#   deploy/check-symbols.sh FILE…
set -euo pipefail
export LC_ALL=C

# That system has glibc 2.34 and GCC 11 ("Core toolchain packages" in its user guide). These are their libraries, and
# the newest version of each family of symbols in them. Its systemd needs libcap and libselinux, as bubblewrap does.
readonly LIBRARIES='^(ld-linux.*|libc\.so\.6|libm\.so\.6|libdl\.so\.2|librt\.so\.1|libpthread\.so\.0|libgcc_s\.so\.1|libstdc\+\+\.so\.6|libcap\.so\.2|libselinux\.so\.1)$'
declare -rA NEWEST=([GLIBC]=2.34 [GLIBCXX]=3.4.29 [CXXABI]=1.3.13 [GCC]=11.0 [LIBSELINUX]=1.0)

faults=0
fault() {
  echo "$1 would not run on Amazon Linux 2023: it needs $2" >&2
  faults=$((faults + 1))
}

for file in "$@"; do
  headers="$(objdump --private-headers "$file")"
  while read -r library; do
    [[ "$library" =~ $LIBRARIES ]] || fault "$file" "$library"
  done < <(awk '$1 == "NEEDED" { print $2 }' <<<"$headers")
  # The loader refuses a file if one of these versions is missing, even if no call is ever made.
  while read -r version; do
    newest="${NEWEST[${version%_*}]:-}"
    if [ -z "$newest" ] || ! printf '%s\n' "${version##*_}" "$newest" | sort --version-sort --check=quiet; then
      symbols="$(objdump --dynamic-syms "$file" | awk -v tag="($version)" 'index($0, tag) { printf " %s", $NF }')"
      fault "$file" "$version${symbols:+, for}$symbols"
    fi
  done < <(awk '/^Version References:/ { within = 1 } within && $1 ~ /^0x/ { print $NF }' <<<"$headers" | sort -u)
done
[ "$faults" = 0 ]
