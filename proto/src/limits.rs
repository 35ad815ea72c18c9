//! Limits of messages, on which both ends of a call must agree.

/// Maximum number of photos in one append.
pub const APPEND_PHOTOS_MAX: usize = 2_000;
/// Maximum number of bytes of URIs and rows in one append.
pub const APPEND_BYTES_MAX: usize = 256 * 1024;
/// Longest URI, in bytes. A URL that an AWS role has presigned has 1 to 2 KiB.
pub const URI_BYTES_MAX: usize = 4_096;
/// Longest row of a task as JSON, in bytes.
pub const ROW_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of columns of a row.
pub const COLUMNS_MAX: usize = 1_000;
/// Longest time limit of one task, in µs: two days.
pub const TASK_TIMEOUT_MAX: u64 = 48 * 3_600_000_000;
/// Largest uploaded photo, in bytes.
pub const UPLOAD_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// An upload over HTTP earns one more second for each 2 KiB of `bytes`. At that speed it never runs out of time. An
/// upload that drips cannot hold a server's memory for ever.
pub fn time_for_upload(bytes: usize) -> std::time::Duration {
    std::time::Duration::from_micros(bytes as u64 * 1_000_000 / 2048)
}
/// Longest part of a document, in bytes. Larger documents are split over several entries, so that no large entry delays
/// other entries.
pub const DOCUMENT_PART_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of jobs, documents or visits in one page of a list.
pub const LIST_MAX: u32 = 1_000;
/// Longest result, in bytes. Of a compressed result, the content counts.
pub const RESULT_BYTES_MAX: usize = 64 * 1024;
/// Longest log of one attempt, in bytes.
pub const ATTEMPT_LOG_BYTES_MAX: usize = 8 * 1024;
/// Longest parameters of a job, in bytes. They must fit into a header of an HTTP request twice.
pub const PARAMETERS_BYTES_MAX: usize = 2_048;
/// Maximum number of results in one page of a job's results.
pub const RESULTS_PAGE_MAX: u32 = 256;
/// Longest message between servers, in bytes.
pub const PEER_MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Messages between servers are sent together in frames. A frame takes further messages while it is shorter than this,
/// in bytes, so the last message can make it longer.
pub const FRAME_BYTES: usize = 1024 * 1024;
/// Longest frame (a group of messages that are sent together) between servers, and of a backup, in bytes.
pub const FRAME_BYTES_MAX: usize = PEER_MESSAGE_BYTES_MAX + FRAME_BYTES + 64 * 1024;

/// Maximum number of bytes that a photo takes in a message besides its URI and its row.
const PHOTO_OVERHEAD: usize = 8;
/// The same for a row, beyond that.
const ROW_OVERHEAD: usize = 4;

/// Counts what one append has so far.
#[derive(Debug, Default)]
pub struct AppendSize {
    photos: usize,
    bytes: usize,
}

impl AppendSize {
    /// Adds a task's [input](crate::input) if the append has room for it. The first always fits.
    pub fn try_add(&mut self, input: &str) -> bool {
        let row = if input.contains('\t') { ROW_OVERHEAD } else { 0 };
        let bytes = self.bytes + input.len() + PHOTO_OVERHEAD + row;
        let fits = self.photos == 0 || (self.photos < APPEND_PHOTOS_MAX && bytes <= APPEND_BYTES_MAX);
        if fits {
            (self.photos, self.bytes) = (self.photos + 1, bytes);
        }
        fits
    }
}

/// Splits a job's photos into parts that fit into one append request each.
pub fn append_chunks(photos: &[String]) -> Vec<&[String]> {
    let mut chunks = Vec::new();
    let mut rest = photos;
    while !rest.is_empty() {
        let mut size = AppendSize::default();
        let (chunk, later) = rest.split_at(rest.iter().take_while(|uri| size.try_add(uri)).count());
        chunks.push(chunk);
        rest = later;
    }
    chunks
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(photos: usize, uri_bytes: usize) -> Vec<usize> {
        let photos = vec!["x".repeat(uri_bytes); photos];
        append_chunks(&photos).iter().map(|chunk| chunk.len()).collect()
    }

    #[test]
    fn chunks_keep_both_limits() {
        assert_eq!(sizes(0, 10), Vec::<usize>::new());
        assert_eq!(sizes(APPEND_PHOTOS_MAX, 100), [2_000]);
        assert_eq!(sizes(APPEND_PHOTOS_MAX + 1, 100), [2_000, 1]);
        let each = APPEND_BYTES_MAX / (URI_BYTES_MAX + PHOTO_OVERHEAD);
        assert_eq!(sizes(each, URI_BYTES_MAX), [each]);
        assert_eq!(sizes(each * 2 + 1, URI_BYTES_MAX), [each, each, 1]);
    }
}
