//! The fault simulator: the real code of replicas, agents and policies in one deterministic world, from one seed.
//!
//! The seed determines the whole run, event for event. In the first phase, the storm, anything may break; then the
//! faults stop and everything must converge. Codes such as C4 or J7 name the invariants in
//! docs/internals/invariants.md. Start with [`world::World`].

pub mod agents;
pub mod check;
pub mod clients;
pub mod commands;
pub mod coverage;
pub mod crash_points;
pub mod disk;
pub mod faults;
pub mod fuzz;
pub mod history;
pub mod hosts;
pub mod liveness;
pub mod net;
pub mod queue;
pub mod shrink;
pub mod trace;
pub mod world;
