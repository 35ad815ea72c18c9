//! The worker program. Read [`machine`] first: this state machine decides everything, without I/O, and the simulator
//! runs it too.
//!
//! - [`machine`]: what the worker does, and when
//! - [`agent`]: the loop that feeds events to the state machine and carries out its actions
//! - [`link`]: the stream to the leader · [`spool`]: results on disk · [`fetch`]: photos · [`runner`]: child processes
//! - [`recognise`]: recognisers, and the child process that runs one
//! - [`galleries`]: what they compare packs with · [`versions`]: pushed recognisers · [`remote`]: calls for files
//! - [`imds`]: the identity of the EC2 machine, and notices that it will be taken back · [`results`]: copies of results
//!   in S3
//! - [`config`]: flags, environment variables and the TOML file · [`credentials`]: the machine's certificate
//! - [`data_dir`]: the agent's own files · [`alarms`]: warnings that are repeated
//! - [`bench`]: measures how fast a machine recognises photos · [`log_copy`]: the log's last lines, for the leader

pub mod address;
pub mod agent;
pub mod bench;
pub mod config;
mod crawl;
pub mod credentials;
pub mod data_dir;
pub mod fetch;
pub mod galleries;
pub mod imds;
pub mod link;
pub mod log_copy;
pub mod machine;
pub mod noop;
pub mod recognise;
pub mod remote;
pub mod results;
pub mod runner;
pub mod spool;
pub mod versions;
