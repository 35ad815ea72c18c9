//! The option `--plant`, which names a planted bug: one that a copy of the source gets on purpose, to prove that the
//! checks find it. This build has no such bugs, so the option refuses every name and says what to do instead: build the
//! programs with `make planted`, and choose a bug with the variable `REBOUND_PLANT`.

use clap::Args;

/// The option `--plant`; see the module.
#[derive(Clone, Debug, Args)]
pub struct PlantArgs {
    /// A planted bug. This build has none: see `make planted`
    #[arg(long, value_name = "NAME", default_value = "")]
    plant: String,
}

impl PlantArgs {
    /// Fails if `--plant` names any bug, because this build has no planted bugs.
    ///
    /// # Errors
    ///
    /// An error message that says how to get a build with planted bugs, and how to choose a bug in it.
    pub fn check(&self) -> Result<(), String> {
        let name = &self.plant;
        if name.is_empty() {
            Ok(())
        } else {
            Err(format!(
                "this build has no planted bug named {name:?}; programs of `make planted` take REBOUND_PLANT={name}"
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_bug_has_a_name() {
        let named = |name: &str| PlantArgs { plant: name.into() }.check();
        assert_eq!(named(""), Ok(()));
        let why = named("stale-read").expect_err("this build has no bugs");
        assert!(why.contains("no planted bug named \"stale-read\""), "{why}");
    }
}
