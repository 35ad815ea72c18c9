#!/usr/bin/env bash
# The quick build calls rustc through this script, for what a profile cannot say.
#
# It needs bash: sh drops variables with a hyphen, such as CARGO_BIN_EXE_rebound-agent.

# Tests start `rebound` thousands of times. At a fixed address, each start spares half a million relocations.
fixed=(-C relocation-model=static)
# At level 0, rustc would turn debug assertions on.
unoptimised=(-C opt-level=0 -C debug-assertions=off)

shopt -s extglob
case "$CARGO_PKG_NAME $* " in
  *" --crate-name build_script_"*) ;;
  # These tests compute for longer than optimising takes.
  rebound-@(core|insight|photos|sim|visits|world)" "*" --test "*) set -- "$@" "${fixed[@]}" ;;
  # A program mostly calls its libraries. The one with a package's unit tests compiles the whole package once more.
  rebound*" --test "* | rebound*" --crate-type bin "*) set -- "$@" "${fixed[@]}" "${unoptimised[@]}" ;;
esac

out=
if [[ $CARGO_PKG_NAME = @(rebound*|workspace-hack) ]]; then
  for word; do
    if [ "${previous-}" = --out-dir ]; then out=$word; fi
    previous=$word
  done
fi
[ -n "$out" ] || exec "$@"

# For our own crates, note the checksums of the files that rustc has read. reuse.sh needs them. The list stays empty if
# rustc fails, or if a file changes meanwhile.
sums=$out/sources.sha256
: >"$sums"
"$@" || exit
mapfile -t sources < <(sed -n 's/^\([^#].*\):$/\1/p' "$out"/*.d)
sources=("${sources[@]#"$PWD/"}")
if changed="$(find "${sources[@]}" -maxdepth 0 -newer "$sums" 2>/dev/null)" && [ -z "$changed" ]; then
  # A new clippy.toml can change a result too, although no run has read it. So also note which of them exist.
  git -c safe.directory='*' ls-files '*clippy.toml' 2>/dev/null | sha256sum -- - "${sources[@]}" >"$sums"
fi
