//! Without a build script cargo leaves build dependencies out.

fn main() {
    // If a script names no input, a new time stamp on any file here makes cargo compile all packages again.
    println!("cargo::rerun-if-env-changed=WORKSPACE_HACK_HAS_NO_INPUT");
}
