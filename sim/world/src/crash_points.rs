//! The points in a server's work at which the simulator can end its process.

/// A point in a server's work, named after the step that has just been done or comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CrashPoint {
    BeforeCall,
    BeforeSend,
    MidSend,
    BeforeWrite,
    AppliedUnwritten,
    MidWrite,
    BeforeSync,
    CutUnsynced,
    AfterSync,
    MidPromises,
    BeforeTold,
    BeforeReplies,
    MidReplies,
    AfterCall,
    SnapshotOrdered,
    SnapshotHalfSent,
    SnapshotReceived,
    SnapshotTaken,
    SnapshotWritten,
    SnapshotSynced,
    LaunchUncalled,
    LaunchUnsettled,
}

impl CrashPoint {
    /// All points, each with the name of the counter that says how many servers were ended there.
    pub const ALL: [(CrashPoint, &'static str); 22] = [
        (CrashPoint::BeforeCall, "end before a call"),
        (CrashPoint::BeforeSend, "end before the sends"),
        (CrashPoint::MidSend, "end with half of the sends gone"),
        (CrashPoint::BeforeWrite, "end before the synced batch is written"),
        (
            CrashPoint::AppliedUnwritten,
            "end with entries applied and nothing written",
        ),
        (CrashPoint::MidWrite, "end between the two batches"),
        (CrashPoint::BeforeSync, "end with both batches written, unsynced"),
        (CrashPoint::CutUnsynced, "end with the log cut, unsynced"),
        (
            CrashPoint::AfterSync,
            "end after the sync, before what waits for it goes",
        ),
        (
            CrashPoint::MidPromises,
            "end with half of what waits for the sync gone",
        ),
        (CrashPoint::BeforeTold, "end before the replica hears of the sync"),
        (CrashPoint::BeforeReplies, "end before the replies"),
        (CrashPoint::MidReplies, "end with half of the replies gone"),
        (CrashPoint::AfterCall, "end after a call"),
        (
            CrashPoint::SnapshotOrdered,
            "end before an ordered snapshot is read",
        ),
        (CrashPoint::SnapshotHalfSent, "end with half of a snapshot sent"),
        (CrashPoint::SnapshotReceived, "end with a snapshot received"),
        (CrashPoint::SnapshotTaken, "end with a snapshot taken, unwritten"),
        (
            CrashPoint::SnapshotWritten,
            "end with a snapshot written, unsynced",
        ),
        (CrashPoint::SnapshotSynced, "end with a snapshot synced"),
        (
            CrashPoint::LaunchUncalled,
            "end with a launch committed, uncalled",
        ),
        (CrashPoint::LaunchUnsettled, "end with a launch called, unsettled"),
    ];

    /// The name of the counter that says how many servers were ended at this point.
    pub fn counter_name(self) -> &'static str {
        CrashPoint::ALL[self as usize].1
    }

    /// True for the crash points in snapshots and launches. Any given server rarely reaches these points, so the
    /// simulator crashes the first server that does.
    pub fn is_rare(self) -> bool {
        self >= CrashPoint::SnapshotOrdered
    }
}
