//! What all command-line programs of Rebound share: settings, output, exit codes, and the text for common values.
//!
//! Start with [`context::Context`], which every command gets, and [`exit::Failure`], which a failed command returns.
//! [`program::main`] parses the command line and runs the command.

pub mod context;
pub mod exit;
pub mod ignored;
pub mod limits;
pub mod login;
pub mod output;
pub mod photo;
pub mod plant;
pub mod policy;
pub mod program;
pub mod settings;
pub mod shown;
pub mod sibling;
pub mod tree;
mod usage_error;
pub mod version;
pub mod wait;
