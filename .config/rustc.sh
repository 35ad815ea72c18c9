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
  rebound-@(core|insight|photos|sim|visits|world)" "*" --test "*) exec "$@" "${fixed[@]}" ;;
  # A program mostly calls its libraries. The one with a package's unit tests compiles the whole package once more.
  rebound*" --test "* | rebound*" --crate-type bin "*) exec "$@" "${fixed[@]}" "${unoptimised[@]}" ;;
esac
exec "$@"
