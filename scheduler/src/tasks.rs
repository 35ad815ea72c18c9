//! Background work that feeds the node with news from the cloud, or exports what the node knows.

pub mod alarm_mail;
pub mod alarms;
pub mod backups;
pub mod cloudwatch;
pub mod erasing;
pub mod market;
pub mod notices;
pub mod outlets;
pub mod roll;
