//! Limits of messages, on which both ends of a call must agree.

/// Maximum number of photos in one append.
pub const APPEND_PHOTOS_MAX: usize = 2_000;
/// Maximum number of bytes of URIs in one append.
pub const APPEND_BYTES_MAX: usize = 256 * 1024;
/// Longest URI, in bytes. A URL that an AWS role has presigned has 1 to 2 KiB.
pub const URI_BYTES_MAX: usize = 4_096;
/// Longest part of a document, in bytes. Larger documents are split over several entries, so that no large entry delays
/// other entries.
pub const DOCUMENT_PART_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of jobs, documents or visits in one page of a list.
pub const LIST_MAX: u32 = 1_000;
/// Maximum number of results in one page of a job's results.
pub const RESULTS_PAGE_MAX: u32 = 256;
/// Longest message between servers, in bytes.
pub const PEER_MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Messages between servers are sent together in frames. A frame takes further messages while it is shorter than this,
/// in bytes, so the last message can make it longer.
pub const FRAME_BYTES: usize = 1024 * 1024;
/// Longest frame (a group of messages that are sent together) between servers, and of a backup, in bytes.
pub const FRAME_BYTES_MAX: usize = PEER_MESSAGE_BYTES_MAX + FRAME_BYTES + 64 * 1024;
