//! The metric of rolls.

use metrics::gauge;

/// Sets how many such faults last.
pub fn roll_faults(faults: usize) {
    gauge!("rebound_roll_faults").set(faults as f64);
}
