//! The version of this build.

/// The version of this build. The suffix `+next` marks a build that acts as the next version, for upgrade tests.
pub const VERSION: &str = if cfg!(feature = "next") {
    concat!(env!("CARGO_PKG_VERSION"), "+next")
} else {
    env!("CARGO_PKG_VERSION")
};
