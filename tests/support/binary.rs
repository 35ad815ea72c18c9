//! Finds the programs that the tests run.

use std::env;
use std::path::PathBuf;

/// The path of a built program, such as `"rebound"` or `"rebound-agent"`.
///
/// Cargo tells a test only the paths of its own package's programs. So this function looks where cargo puts them: in
/// a folder above the running test, such as `release/`. That works with any target directory.
///
/// # Panics
///
/// If the program is not built; the message has the command that builds it.
pub fn binary(name: &str) -> PathBuf {
    let test = env::current_exe().expect("a running test has a path");
    let mut places = test.ancestors().map(|folder| folder.join(name));
    places
        .find(|path| path.is_file())
        .unwrap_or_else(|| panic!("{name} is not built: run `make quick` first (`make test` does)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "run `make quick` first")]
    fn a_missing_binary_says_how_to_build_it() {
        binary("rebound-of-nowhere");
    }
}
