//! The rules for the project's own files. `tests.rs` applies them to the whole tree.

pub mod layers;
pub mod links;
pub mod markdown;
pub mod rules;
#[cfg(test)]
mod tests;
pub mod tree;
