//! The code that uses disks, other servers and the cloud. It knows neither the node nor the calls.

pub mod backup;
pub mod backups;
pub mod child;
pub mod cloud;
pub mod credentials;
pub mod disk;
pub mod files;
pub mod memory;
pub mod peers;
mod place_error;
pub mod providers;
pub mod receivers;
pub mod recording;
pub mod restore;
pub mod samples;
pub mod status;
pub mod store;
