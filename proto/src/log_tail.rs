//! The end of a worker's log. Agent and leader keep it within the same limits.

use std::collections::VecDeque;

/// Maximum number of lines.
pub const LINES_MAX: usize = 200;
/// Maximum size of all lines together, in bytes.
pub const BYTES_MAX: usize = 32 * 1024;
/// A longer line is cut to this many bytes.
pub const LINE_BYTES_MAX: usize = 1024;

/// The last lines of a log.
#[derive(Clone, Debug, Default)]
pub struct LogTail {
    lines: VecDeque<String>,
    bytes: usize,
    pushed: usize,
}

impl LogTail {
    /// Adds a line, and forgets the oldest ones beyond the limits.
    pub fn push(&mut self, line: &str) {
        let line = &line[..line.floor_char_boundary(LINE_BYTES_MAX)];
        self.lines.push_back(line.to_owned());
        self.bytes += line.len();
        self.pushed += 1;
        while self.lines.len() > LINES_MAX || self.bytes > BYTES_MAX {
            self.bytes -= self.lines.pop_front().map_or(0, |line| line.len());
        }
    }

    /// How many lines were ever added.
    pub fn pushed(&self) -> usize {
        self.pushed
    }

    /// The kept lines that came after the first `count` of all lines.
    pub fn after(&self, count: usize) -> Vec<String> {
        let known = count.saturating_sub(self.pushed - self.lines.len());
        self.lines.iter().skip(known).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_lines_stay_within_all_limits() {
        let mut tail = LogTail::default();
        (0..300).for_each(|number| tail.push(&number.to_string()));
        assert_eq!(tail.after(0).len(), LINES_MAX);
        assert_eq!(tail.after(298), ["298", "299"]);
        (0..40).for_each(|_| tail.push(&"€".repeat(1_000)));
        assert_eq!(tail.after(0), vec!["€".repeat(341); 32]);
    }
}
