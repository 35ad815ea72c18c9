//! The simulation of visits. Three servers run in one thread, on tokio's paused clock, so a week takes a second and a
//! seed repeats. Start with [`seeds`]; `README.md` says what is real here.

#![cfg(test)]

// The backend.
mod backups;
mod cluster;
mod device;
mod files;
mod node;
mod process;
mod receivers;
mod server;
mod worker;
mod world;

// What people do, what goes wrong, and what must hold.
mod app;
mod checks;
mod faults;
mod reps;
mod shop;

// The tests.
mod bulk;
mod corrections;
mod costs;
mod mishaps;
mod refusals;
mod reviews;
mod seeds;
mod steps;
mod stories;
mod sums;
mod supervision;
