//! The points in a server's work at which the simulator can end its process.

/// A point in a server's work, named after the step that has just been done or comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Point {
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

impl Point {
    /// All points, each with the name of the counter that says how many servers were ended there.
    pub const ALL: [(Point, &'static str); 22] = [
        (Point::BeforeCall, "end before a call"),
        (Point::BeforeSend, "end before the sends"),
        (Point::MidSend, "end with half of the sends gone"),
        (Point::BeforeWrite, "end before the synced batch is written"),
        (
            Point::AppliedUnwritten,
            "end with entries applied and nothing written",
        ),
        (Point::MidWrite, "end between the two batches"),
        (Point::BeforeSync, "end with both batches written, unsynced"),
        (Point::CutUnsynced, "end with the log cut, unsynced"),
        (
            Point::AfterSync,
            "end after the sync, before what waits for it goes",
        ),
        (
            Point::MidPromises,
            "end with half of what waits for the sync gone",
        ),
        (Point::BeforeTold, "end before the replica hears of the sync"),
        (Point::BeforeReplies, "end before the replies"),
        (Point::MidReplies, "end with half of the replies gone"),
        (Point::AfterCall, "end after a call"),
        (Point::SnapshotOrdered, "end before an ordered snapshot is read"),
        (Point::SnapshotHalfSent, "end with half of a snapshot sent"),
        (Point::SnapshotReceived, "end with a snapshot received"),
        (Point::SnapshotTaken, "end with a snapshot taken, unwritten"),
        (Point::SnapshotWritten, "end with a snapshot written, unsynced"),
        (Point::SnapshotSynced, "end with a snapshot synced"),
        (Point::LaunchUncalled, "end with a launch committed, uncalled"),
        (Point::LaunchUnsettled, "end with a launch called, unsettled"),
    ];

    /// The name of the counter that says how many servers were ended at this point.
    pub fn words(self) -> &'static str {
        Point::ALL[self as usize].1
    }

    /// True for the crash points in snapshots and launches. Any given server rarely reaches these points, so the
    /// simulator crashes the first server that does.
    pub fn is_rare(self) -> bool {
        self >= Point::SnapshotOrdered
    }
}
