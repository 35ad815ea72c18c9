//! What the tests in `tests/tests` share: the built programs, child processes that end when a test drops them, waiting
//! with a deadline, and free ports. Most tests start with [`cluster::Cluster`].

pub mod binary;
pub mod cluster;
pub mod load;
pub mod moto;
pub mod old_data;
pub mod photo;
pub mod port;
pub mod process;
pub mod proxy;
pub mod queue;
pub mod recogniser;
pub mod wait;

pub use binary::binary;
pub use cluster::Cluster;
pub use port::{free_port, free_ports};
pub use process::{Finished, Process, run};
pub use rebound_tidy::tree;
pub use wait::{Deadline, wait_for, wait_until};
