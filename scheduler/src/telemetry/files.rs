//! Metrics of the file store and of galleries. The service counts those of galleries itself.

use metrics::{counter, gauge};
use rebound_service::backend::incidents::{self, Failure};

/// Sets how many bytes this server's folder of files holds.
pub fn files_bytes(bytes: u64) {
    gauge!("rebound_files_bytes").set(bytes as f64);
}

/// An upload has begun (1) or ended (-1).
pub fn uploads_arriving(change: i8) {
    gauge!("rebound_uploads_arriving").increment(change);
}

/// Sets how many files would not survive the loss of a server; `None`: they are not counted yet.
pub fn files_lack_copies(files: Option<usize>) {
    gauge!("rebound_files_lacking_copies").set(files.map_or(f64::NAN, |files| files as f64));
}

/// Like [`files_lack_copies`], for uploaded photos.
pub fn uploads_lack_copies(photos: Option<usize>) {
    gauge!("rebound_uploads_lacking_copies").set(photos.map_or(f64::NAN, |photos| photos as f64));
}

/// Sets how many files the state names and the store lacks.
pub fn files_lost(files: usize) {
    gauge!("rebound_files_lost").set(files as f64);
}

/// Counts a failure of the file store: `full`, `unavailable` or `damaged`.
pub fn file_failure(kind: &'static str) {
    counter!("rebound_file_failures_total", "kind" => kind).increment(1);
    match kind {
        // The limit has an alarm of its own, which ends as soon as there is room.
        "full" => {}
        "damaged" => incidents::failed(Failure::DamagedCopy),
        _ => incidents::failed(Failure::FileStore),
    }
}

/// Counts the failures of one sweep or scrub. One without any ends the alarm of its kind.
pub fn swept(kind: Failure, failures: usize) {
    if failures == 0 {
        incidents::ended(kind);
    }
    for _ in 0..failures {
        counter!("rebound_file_failures_total", "kind" => "sweep").increment(1);
        incidents::failed(kind);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_sweep_ends_the_alarm_of_its_own_kind() {
        let alarms_after = |kind, failures| {
            swept(kind, failures);
            incidents::recent()
                .failures()
                .any(|(name, _)| name == "failed sweeps of uploads")
        };
        assert!(alarms_after(Failure::UploadSweep, 10));
        assert!(alarms_after(Failure::FileSweep, 0));
        assert!(!alarms_after(Failure::UploadSweep, 0));
    }
}
